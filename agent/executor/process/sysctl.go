package process

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/swarmnet/swarmnet/model"
)

// namespaces returns the flags for the new namespaces of a shim. It shares the host's IPC objects unless a sysctl
// concerns them.
func namespaces(sysctls map[string]string) uintptr {
	flags := uintptr(syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS)
	for key := range sysctls {
		if model.SysctlNamespace(key) == "ipc" {
			flags |= syscall.CLONE_NEWIPC
		}
	}
	return flags
}

// setSysctls applies the workload's sysctls to the namespaces of the shim.
func setSysctls(spec shimSpec) error {
	set := func(key, value string) error {
		return os.WriteFile("/proc/sys/"+strings.ReplaceAll(key, ".", "/"), []byte(value), 0)
	}
	if spec.OwnNetwork { // every user may listen on every port, since there is no other service to pose as
		if err := set("net.ipv4.ip_unprivileged_port_start", "0"); err != nil {
			fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(spec.Sysctls)) {
		cause := model.CauseSysctl.Of(key)
		if ns := model.SysctlNamespace(key); ns == "" || ns == "net" && !spec.OwnNetwork {
			return cause.Errorf("sysctl %s is refused: the task shares that setting with others", key)
		}
		switch err := set(key, spec.Sysctls[key]); {
		case errors.Is(err, fs.ErrNotExist):
			return cause.Errorf("sysctl %s does not exist in a container on this node", key)
		case err != nil:
			return cause.Errorf("the kernel refuses sysctl %s=%s: %w", key, spec.Sysctls[key], errors.Unwrap(err))
		}
	}
	return nil
}
