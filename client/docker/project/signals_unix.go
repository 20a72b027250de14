//go:build unix

package project

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// runWithSignals runs a command, and lets it have each signal of this process once. A second interrupt would make
// Compose kill the containers that it is stopping.
func runWithSignals(cmd *exec.Cmd) error {
	// A terminal signals the whole process group, in which the command must stay to read from it. Without a terminal,
	// the command gets its own group, because we cannot tell whether a signal was for us or for our group.
	onTerminal := hasTerminal()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !onTerminal}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			if !onTerminal || s != syscall.SIGINT {
				_ = cmd.Process.Signal(s) // it may have exited
			}
		case err := <-exited:
			return exitStatusOf(err)
		}
	}
}

func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	if err == nil {
		tty.Close()
	}
	return err == nil
}

func exitStatusOf(err error) error {
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return err
	}
	if status := exit.Sys().(syscall.WaitStatus); status.Signaled() {
		return ExitStatus(128 + status.Signal())
	}
	return ExitStatus(exit.ExitCode())
}
