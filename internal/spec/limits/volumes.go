package limits

const (
	// VolumesOfNode is the number of volumes that the managers record for one node, beyond those of slots.
	VolumesOfNode = 50_000
	// VolumesInReport is the number of volumes in one message or command.
	VolumesInReport = 500
	// BindsInReport is the number of sources of bind mounts in one message or command, and in one FindPaths.
	BindsInReport = 256
	// BindsOfDeploy is the number of sources that one stack may mount, with their parents.
	BindsOfDeploy = 8192
	// PathBytes is the length of the longest path, as in Linux.
	PathBytes = 4096
	// FormerNodes is the number of earlier node ids by which a host that joins again finds its slots.
	FormerNodes = 8
	// Companions is the number of services that a client may announce with a new one, because they share volumes.
	Companions = 256
)
