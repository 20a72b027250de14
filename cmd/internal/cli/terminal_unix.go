//go:build unix

package cli

import (
	"io"
	"os"
	"os/signal"

	"golang.org/x/sys/unix"
)

// forwarded has the signals that a workload gets instead of this program.
var forwarded = map[os.Signal]string{
	unix.SIGINT: "SIGINT", unix.SIGTERM: "SIGTERM", unix.SIGHUP: "SIGHUP", unix.SIGQUIT: "SIGQUIT",
	unix.SIGUSR1: "SIGUSR1", unix.SIGUSR2: "SIGUSR2",
}

// sizeChanges returns a channel that receives when the terminal may have another size.
func sizeChanges() (_ <-chan os.Signal, stop func()) {
	changes := make(chan os.Signal, 1)
	signal.Notify(changes, unix.SIGWINCH)
	return changes, func() { signal.Stop(changes) }
}

// screenOf returns the file that knows the size of the terminal with an input.
func screenOf(input *os.File) *os.File { return input }

// readerGone reports whether w is a pipe without a reader. Without packets, no failed write would show that.
func readerGone(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	fds := []unix.PollFd{{Fd: int32(f.Fd())}}
	_, _ = unix.Poll(fds, 0)
	return fds[0].Revents&unix.POLLERR != 0
}
