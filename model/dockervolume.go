package model

// InDockerError refuses an empty volume, because Docker has files under its name in a directory of a node.
func InDockerError(volume, node, dir string) error {
	return CauseInDocker.Of(volume).Errorf("volume %s is empty, but Docker has data of that name on %s: stop Docker's "+
		"containers that use it, and run `tar -C %s -c . | swarmnet volume import %[1]s` there; or remove Docker's volume",
		volume, node, dir)
}
