package limits

const (
	// VolumesOfNode is the number of volumes that the managers record for one node, beyond those of slots.
	VolumesOfNode = 50_000
	// VolumesInReport is the number of volumes in one message or command.
	VolumesInReport = 500
	// FormerNodes is the number of earlier node ids by which a host that joins again finds its slots.
	FormerNodes = 8
	// Companions is the number of services that a client may announce with a new one, because they share volumes.
	Companions = 256
)
