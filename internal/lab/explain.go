package lab

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/swarmnet/swarmnet/internal/linux/userns"
)

// explainStart adds the fix to an error while creating namespaces.
func explainStart(err error) error {
	switch {
	case isDenied(err) && userns.Of() != userns.Full:
		refusing, allowing := userns.RefusedBy()
		return needsUserNamespaces(err, refusing, allowing)
	case isDenied(err):
		return fmt.Errorf("the kernel refuses what the lab needs, although this process has CAP_SYS_ADMIN and "+
			"CAP_NET_ADMIN (%w): in a container, run it `--privileged`", err)
	case errors.Is(err, syscall.EINVAL):
		return fmt.Errorf("this kernel lacks a kind of namespace (%w): user, pid, mount, network and uts namespaces "+
			"are needed", err)
	}
	return err
}

// isDenied also reads the text, because the errors of the lab's other processes arrive as text.
func isDenied(err error) bool {
	says := func(errno syscall.Errno) bool { return strings.Contains(err.Error(), errno.Error()) }
	return says(syscall.EPERM) || says(syscall.EACCES) || errors.Is(err, syscall.ENOSPC)
}

// needsUserNamespaces offers sudo first, because the sysctl lifts a protection for all users of the host. The
// arguments are the present and the needed setting, if known.
func needsUserNamespaces(err error, refusing, allowing string) error {
	const needs = "without CAP_SYS_ADMIN and CAP_NET_ADMIN the lab needs user namespaces"
	if refusing == "" {
		return fmt.Errorf("%s, and they are refused here (%w): run `%s`; a container needs `--privileged`",
			needs, err, withSudo())
	}
	return fmt.Errorf("%s, which %s refuses: run `%s`, or allow them for all users with `sudo sysctl -w %s`",
		needs, refusing, withSudo(), allowing)
}

// withSudo returns the command line of this process for sudo. It has the program's path, because sudo resets PATH.
func withSudo() string {
	program, err := os.Executable()
	if err != nil {
		program = os.Args[0]
	}
	return strings.Join(append([]string{"sudo", program}, os.Args[1:]...), " ")
}
