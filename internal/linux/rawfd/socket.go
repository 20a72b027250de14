package rawfd

import (
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// SetFilter attaches a filter to a socket.
func SetFilter(fd int, filter []bpf.RawInstruction) error {
	prog := make([]unix.SockFilter, len(filter))
	for i, x := range filter {
		prog[i] = unix.SockFilter{Code: x.Op, Jt: x.Jt, Jf: x.Jf, K: x.K}
	}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(prog)), Filter: &prog[0]})
}

// SetBuffer limits the kernel's memory for waiting packets. In a user namespace, net.core.rmem_max limits it, too.
func SetBuffer(fd, size int) {
	size /= 2 // the kernel doubles it
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, size)
	}
}
