package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// initArg follows ShimArg for process 1 of a container with --init. The command follows it.
const initArg = "init"

// initMain runs a command, passes signals on to it, and reaps all processes until it has ended.
func initMain(command []string) int {
	// Among the host's processes it is not process 1, and gets the orphans only as a subreaper.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		fmt.Fprintln(os.Stderr, "swarmnet init:", err)
	}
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

// librariesOf returns the dynamic linker and then the libraries of a process, or nil if its program is static. proc is
// its directory in /proc.
func librariesOf(proc string) (files []string) {
	program, _ := os.Readlink(proc + "/exe")
	mapped, _ := os.ReadFile(proc + "/maps") // without it, the program counts as static
	for line := range strings.Lines(string(mapped)) {
		at := strings.IndexByte(line, '/')
		if at < 0 || !strings.Contains(line[:at], " r-xp ") || strings.TrimSpace(line[at:]) == program {
			continue
		}
		switch file := strings.TrimSuffix(strings.TrimSpace(line[at:]), " (deleted)"); { // an upgrade has replaced it
		case slices.Contains(files, file):
		case strings.HasPrefix(filepath.Base(file), "ld-"):
			files = slices.Insert(files, 0, file)
		default:
			files = append(files, file)
		}
	}
	return files
}
