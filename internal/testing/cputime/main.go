// Command cputime runs a command, and writes the CPU time of all its descendants to a file, in seconds.
//
//	cputime FILE COMMAND…
//
// The shell's `time` misses most of a lab, because the kernel discards the times of the processes that end with their
// PID namespace. An inherited counter of perf_event_open(2) has them. The exit status is the command's.
package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: cputime FILE COMMAND…")
		os.Exit(2)
	}
	cmd := exec.Command(os.Args[2], os.Args[3:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	used, runErr := measure(cmd)
	writeErr := os.WriteFile(os.Args[1], fmt.Appendf(nil, "%.0f\n", used.Seconds()), 0o644)
	if exit, ok := errors.AsType[*exec.ExitError](runErr); ok && exit.Exited() {
		os.Exit(exit.ExitCode())
	}
	if err := errors.Join(runErr, writeErr); err != nil {
		fmt.Fprintln(os.Stderr, "cputime:", err)
		os.Exit(1)
	}
}

// measure runs a command. If the kernel refuses the counter, the result has only the processes that were waited for.
func measure(cmd *exec.Cmd) (time.Duration, error) {
	runtime.LockOSThread() // only the children of this thread inherit the counter
	defer runtime.UnlockOSThread()
	counter, err := openCounter()
	if err != nil {
		fmt.Fprintf(os.Stderr, "cputime: the time of labs is not counted: %v\n", err)
		err := cmd.Run()
		if cmd.ProcessState == nil {
			return 0, err
		}
		return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
	}
	defer counter.Close()
	runErr := cmd.Run()
	var used time.Duration
	readErr := binary.Read(counter, binary.NativeEndian, &used)
	return used, errors.Join(runErr, readErr)
}

// openCounter counts the nanoseconds for which this thread and its future descendants run.
func openCounter() (*os.File, error) {
	attr := unix.PerfEventAttr{
		Type:   unix.PERF_TYPE_SOFTWARE,
		Config: unix.PERF_COUNT_SW_TASK_CLOCK,
		// Ordinary users must exclude the kernel. That applies only to samples, so the count still has the system time.
		Bits: unix.PerfBitInherit | unix.PerfBitExcludeKernel,
	}
	const thisThread, anyCPU, noGroup = 0, -1, -1
	fd, err := unix.PerfEventOpen(&attr, thisThread, anyCPU, noGroup, unix.PERF_FLAG_FD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("perf_event_open", err)
	}
	return os.NewFile(uintptr(fd), "task clock"), nil
}
