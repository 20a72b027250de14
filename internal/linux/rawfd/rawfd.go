// Package rawfd makes system calls on the descriptors of files and sockets.
package rawfd

import (
	"cmp"
	"syscall"

	"golang.org/x/sys/unix"
)

// Use calls fn with the descriptor. Unlike File.Fd, it keeps the file in the runtime's poller, so that Close still
// interrupts a read.
func Use(c syscall.Conn, fn func(fd int) error) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = fn(int(fd)) })
	return cmp.Or(closed, err)
}

// Peer returns the credentials of the process at the other end of a unix socket.
func Peer(c syscall.Conn) (peer *unix.Ucred, err error) {
	err = Use(c, func(fd int) (err error) {
		peer, err = unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		return err
	})
	return peer, err
}
