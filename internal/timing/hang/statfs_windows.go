package hang

// askFileSystem does nothing, because Windows has only the client, which mounts nothing.
func askFileSystem(string) {}
