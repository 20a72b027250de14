package specflags

import (
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// hostRows returns the flags that give a container parts of its host.
func (d *draft) hostRows() []row {
	c := &d.container
	security := each(func(option string) error {
		return parse.Security(option, &d.spec.Task.Privileges, &c.HostAccess)
	})
	gpus := func(flag, given string) error {
		names, err := parse.GPUs(given)
		isGPU := func(name string) bool { return strings.Contains(name, "/gpu=") }
		c.CDIDevices = parse.DeviceUnion(slices.DeleteFunc(c.CDIDevices, isGPU), names)
		return badValue(flag, given, err)
	}
	return []row{
		{run: "privileged", service: "privileged", value: plain(&c.HostAccess.Privileged), group: needsImage,
			help: "grant all capabilities and devices, writable /proc and /sys, and no seccomp or AppArmor"},
		{run: "pid", service: "pid", value: parsed(&c.HostAccess.PID, parse.Namespace), group: needsImage,
			complete: oneOf("host", "private"), help: "host to see the node's processes, or private"},
		{run: "ipc", service: "ipc", value: parsed(&c.HostAccess.IPC, parse.Namespace), group: needsImage,
			complete: oneOf("host", "private"), help: "host to share the node's IPC objects and /dev/shm, or private"},
		{run: "security-opt", service: "security-opt", value: custom(nil, security),
			complete: oneOf("no-new-privileges", "no-new-privileges=false", "seccomp=unconfined", "seccomp=builtin",
				"apparmor=unconfined", "apparmor=swarmnet-default"),
			help: "no-new-privileges[=false] (default: the daemon's setting), seccomp=unconfined|builtin, " +
				"or apparmor=unconfined|swarmnet-default|PROFILE; repeatable"},
		{run: "gpus", service: "gpus", value: custom("", gpus), group: needsImage, complete: oneOf("all"),
			help: "GPUs, as CDI devices: all, the first N, or device=ID[,ID]; add driver=amd for AMD's; 0: none"},
		{run: "device", service: "device", value: devices(c), group: needsImage, complete: files, completeRm: files,
			help:   "device of the node: /dev/NAME[:PATH][:rwm], or a CDI name such as nvidia.com/gpu=all; repeatable",
			rmHelp: "PATH in the container, or CDI name, of a device to remove; repeatable"},
	}
}

// devices is one list of both paths and CDI names.
func devices(c *model.Container) value {
	cdiName := func(name string) (string, error) { return name, model.ValidateCDIDevice(name) }
	names := keyed(&c.CDIDevices, cdiName, strings.Clone, strings.Clone)
	paths := keyed(&c.Devices, parse.Device, func(d model.Device) string { return d.Target }, path.Clean)
	byKind := func(do func(v value, flag string, args []string) error) func(string, []string) error {
		return func(flag string, args []string) error {
			for _, arg := range args {
				kind := paths
				if model.IsCDIDevice(arg) {
					kind = names
				}
				if err := do(kind, flag, []string{arg}); err != nil {
					return err
				}
			}
			return nil
		}
	}
	return list(
		byKind(func(v value, flag string, args []string) error { return v.set(flag, args) }),
		byKind(func(v value, flag string, args []string) error { return v.remove(flag, args) }))
}
