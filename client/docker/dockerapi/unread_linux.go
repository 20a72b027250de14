package dockerapi

import "golang.org/x/sys/unix"

// unreadBytes returns the size of a socket's send queue.
func unreadBytes(fd uintptr) int {
	unread, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
	return unread
}
