package signals

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestNamesAreThoseOfTheKernel(t *testing.T) {
	for sig := unix.SIGHUP; sig <= unix.SIGSYS; sig++ {
		if got, _ := Parse(unix.SignalName(sig)); got != sig || Name(sig) != unix.SignalName(sig) {
			t.Errorf("%s is read as %d, and written as %s", unix.SignalName(sig), got, Name(sig))
		}
	}
}
