package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/term"
)

// initArg follows ShimArg for process 1 of a container with --init. The command follows it.
const initArg = "init"

// initMain runs a command, passes signals on to it, and reaps all processes until it has ended.
func initMain(command []string) int {
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Foreground: term.IsTerminal(0)}
	if err := cmd.Start(); err != nil {
		fmt.Fprintln(os.Stderr, "swarmnet init:", err)
		if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
			return 127
		}
		return 126
	}
	go func() {
		for sig := range signals {
			if sig != syscall.SIGCHLD && sig != syscall.SIGURG { // Go's runtime sends SIGURG to itself
				_ = cmd.Process.Signal(sig)
			}
		}
	}()
	for {
		var ws syscall.WaitStatus
		if pid, _ := syscall.Wait4(-1, &ws, 0, nil); pid == cmd.Process.Pid {
			return exitCode(ws)
		}
	}
}
