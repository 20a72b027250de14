// Package signals reads the names and numbers of signals, for the command line, the managers and the executor.
package signals

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Names are the signals of Linux from 1 on. A client's own system may number them differently.
var Names = strings.Fields("HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT " +
	"STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS")

// These are the real-time signals, as glibc counts them.
const (
	rtMin = 34
	rtMax = 64
)

// Parse reads a signal such as SIGTERM, term, 15 or SIGRTMIN+3.
func Parse(s string) (syscall.Signal, error) {
	name := strings.TrimPrefix(strings.ToUpper(s), "SIG")
	if sig := slices.Index(Names, name); sig >= 0 {
		return syscall.Signal(sig + 1), nil
	}
	base, digits := 0, s
	if offset, ok := strings.CutPrefix(name, "RTMIN+"); ok {
		base, digits = rtMin, offset
	}
	if n, err := strconv.ParseUint(digits, 10, 8); err == nil && base+int(n) > 0 && base+int(n) <= rtMax {
		return syscall.Signal(base + int(n)), nil
	}
	return 0, fmt.Errorf("%q is not a signal: expected a name like SIGTERM or HUP, or a number", s)
}

// Name returns a text that Parse and every older node read as sig.
func Name(sig syscall.Signal) string {
	if sig > 0 && int(sig) <= len(Names) {
		return "SIG" + Names[sig-1]
	}
	return strconv.Itoa(int(sig))
}
