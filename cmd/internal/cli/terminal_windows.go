package cli

import (
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// A console interprets escape sequences only on request.
func init() {
	for _, console := range []windows.Handle{windows.Stdout, windows.Stderr} {
		var mode uint32
		if windows.GetConsoleMode(console, &mode) == nil {
			_ = windows.SetConsoleMode(console, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING)
		}
	}
}

var forwarded = map[os.Signal]string{os.Interrupt: "SIGINT", syscall.SIGTERM: "SIGTERM"}

// sizeChanges polls, because Windows has no signal for this.
func sizeChanges() (_ <-chan time.Time, stop func()) {
	t := time.NewTicker(time.Second / 2)
	return t.C, t.Stop
}

func screenOf(*os.File) *os.File { return os.Stdout }

func readerGone(io.Writer) bool { return false }
