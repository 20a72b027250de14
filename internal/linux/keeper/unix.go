package keeper

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// MaxPath is the length of the longest path in the address of a socket.
const MaxPath = len(unix.RawSockaddrUnix{}.Path) - 1

// withAddress calls use with an address for a path of any length.
func withAddress(path string, use func(address string) error) error {
	if len(path) <= MaxPath {
		return use(path)
	}
	dir, err := unix.Open(filepath.Dir(path), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", dir, filepath.Base(path)))
}

func dial(path string) (conn *net.UnixConn, err error) {
	err = withAddress(path, func(address string) error {
		conn, err = net.DialUnix("unix", nil, &net.UnixAddr{Name: address})
		return err
	})
	return conn, err
}

// listenAt returns a bare descriptor, because an os.File becomes blocking, with all its copies, if a child gets it.
func listenAt(path string) (int, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	err = withAddress(path, func(address string) error { return unix.Bind(fd, &unix.SockaddrUnix{Name: address}) })
	if err == nil {
		err = os.Chmod(path, 0o600)
	}
	if err == nil {
		err = unix.Listen(fd, unix.SOMAXCONN)
	}
	if err != nil {
		unix.Close(fd)
	}
	return fd, err
}

// sameMount reports whether a hard link can lead from one directory to another. A rename has the same rule, and the
// kernel checks it before it refuses the name ".".
func sameMount(a, b string) bool { return !errors.Is(unix.Rename(a+"/.", b+"/."), unix.EXDEV) }

// listenerOf returns a listener on a copy of fd.
func listenerOf(fd int) (net.Listener, error) {
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(own), "socket")
	defer f.Close()
	return net.FileListener(f)
}

// refuse writes an answer to each connection and closes it, until l is closed.
func refuse(l net.Listener, answer []byte) {
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // descriptors or memory are short
			time.Sleep(time.Second)
		default:
			_, _ = conn.Write(answer) // the client may have gone
			conn.Close()
		}
	}
}

func closeAll(fds map[string]int) {
	for name, fd := range fds {
		unix.Close(fd)
		delete(fds, name)
	}
}
