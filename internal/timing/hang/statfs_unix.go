//go:build unix

package hang

import "syscall"

// askFileSystem waits for the file system of path. Unlike stat, no cache answers statfs.
func askFileSystem(path string) { _ = syscall.Statfs(path, new(syscall.Statfs_t)) }
