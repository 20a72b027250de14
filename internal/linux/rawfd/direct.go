package rawfd

import (
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Direct reads and writes a pipe or terminal like an os.File, but does not announce the system calls to the scheduler.
// In an idle process, the announcement wakes the runtime's monitor thread, which costs more than a small transfer.
//
// A call that sleeps in the kernel would hold up the whole process. So a workload must not have the other end, because
// it could keep the pipe's lock during a page fault.
//
// Calls must not overlap.
type Direct struct {
	raw syscall.RawConn
	// These are the methods tryRead and tryWrite, which work on the fields below. A closure would be allocated for
	// each call, and with cold caches that costs as much as the system call.
	read, write func(fd uintptr) (done bool)

	buf []byte
	n   int
	err error
}

// NewDirect returns a Direct for a file, which must not be nil.
func NewDirect(f *os.File) *Direct {
	d := new(Direct)
	d.raw, _ = f.SyscallConn() // it fails only for nil
	d.read, d.write = d.tryRead, d.tryWrite
	return d
}

func (d *Direct) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	d.buf = b
	if err := d.raw.Read(d.read); err != nil {
		return 0, err
	}
	if d.n == 0 && d.err == nil {
		return 0, io.EOF
	}
	return d.n, d.err
}

func (d *Direct) tryRead(fd uintptr) (done bool) {
	d.n, d.err = transfer(unix.SYS_READ, fd, d.buf)
	return d.err != unix.EAGAIN
}

func (d *Direct) Write(b []byte) (int, error) {
	d.buf, d.n = b, 0
	if err := d.raw.Write(d.write); err != nil {
		return d.n, err
	}
	return d.n, d.err
}

func (d *Direct) tryWrite(fd uintptr) (done bool) {
	d.err = nil
	for d.n < len(d.buf) && d.err == nil {
		var n int
		n, d.err = transfer(unix.SYS_WRITE, fd, d.buf[d.n:])
		d.n += n
	}
	return d.err != unix.EAGAIN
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
