package rawfd

import (
	"cmp"
	"io"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Direct reads and writes a pipe or terminal like its File, but does not announce the system calls to the scheduler.
// In an idle process, the announcement wakes the runtime's monitor thread, which costs more than a small transfer.
//
// A call that sleeps in the kernel would hold up the whole process. So a workload must not have the other end, because
// it could keep the pipe's lock during a page fault.
type Direct struct{ File *os.File }

func (d Direct) Read(b []byte) (n int, err error) {
	raw, err := d.File.SyscallConn()
	if err != nil || len(b) == 0 {
		return 0, err
	}
	interrupted := raw.Read(func(fd uintptr) (done bool) {
		n, err = transfer(unix.SYS_READ, fd, b)
		return err != unix.EAGAIN
	})
	if err = cmp.Or(interrupted, err); n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (d Direct) Write(b []byte) (written int, err error) {
	raw, err := d.File.SyscallConn()
	if err != nil {
		return 0, err
	}
	interrupted := raw.Write(func(fd uintptr) (done bool) {
		for err = nil; written < len(b) && err == nil; {
			var n int
			n, err = transfer(unix.SYS_WRITE, fd, b[written:])
			written += n
		}
		return err != unix.EAGAIN
	})
	return written, cmp.Or(interrupted, err)
}

// transfer calls read(2) or write(2). It announces the call if the file is in blocking mode, as after File.Fd.
func transfer(call, fd uintptr, b []byte) (int, error) {
	flags, _, _ := unix.RawSyscall(unix.SYS_FCNTL, fd, unix.F_GETFL, 0) // the transfer reports a bad descriptor
	for {
		var n uintptr
		var errno unix.Errno
		if flags&unix.O_NONBLOCK != 0 {
			n, _, errno = unix.RawSyscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
		} else {
			n, _, errno = unix.Syscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
		}
		if errno == 0 {
			return int(n), nil
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}
