// Command nsexec runs a program in its own namespaces. `go test -exec nsexec` gives each binary of kernel tests a new
// network and mount namespace, so that no test can reach the network of the machine. Users without the necessary
// capabilities also get a user namespace.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/swarmnet/swarmnet/internal/linux/userns"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: nsexec PROGRAM [ARG…]")
		os.Exit(2)
	}
	cmd := exec.Command(os.Args[1], os.Args[2:]...)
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
		fmt.Fprintf(os.Stderr, "nsexec: %s: %v\n", os.Args[1], err)
		os.Exit(1)
	}
}
