// Command nsexec runs a program in its own namespaces. `go test -exec nsexec` gives each binary of kernel tests a new
// network and mount namespace, so that a test reaches only loopback. Users without the necessary
// capabilities also get a user namespace.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/userns"
)

// inside is the name under which nsexec runs itself in the new namespaces.
const inside = "nsexec-inside"

// The signal for the parent's death belongs to the first thread, so only that thread may execute the program.
func init() { runtime.LockOSThread() }

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: nsexec PROGRAM [ARG…]")
		os.Exit(2)
	}
	if os.Args[0] == inside {
		fail(os.Args[1], becomeProgram(os.Args[1:]))
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = inside
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS,
		Pdeathsig:  syscall.SIGKILL,
	}
	userns.Of().Apply(cmd.SysProcAttr)
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit) && exit.Exited():
		os.Exit(exit.ExitCode())
	case err != nil:
		fail(os.Args[1], err)
	}
}

func fail(program string, err error) {
	fmt.Fprintf(os.Stderr, "nsexec: %s: %v\n", program, err)
	os.Exit(1)
}

// becomeProgram sets the loopback interface up, and executes a program. It returns only if that fails.
func becomeProgram(args []string) error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	loopback.SetUint16(unix.IFF_UP)
	if err := unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback); err != nil {
		return err
	}
	path, err := exec.LookPath(args[0])
	if err != nil {
		return err
	}
	return unix.Exec(path, args, os.Environ())
}
