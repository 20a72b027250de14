package containerd

import (
	"os"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/swarmnet/swarmnet/model"
)

// openHost lifts parts of a container's isolation. Its capabilities and its AppArmor profile are fields of Spec.
func openHost(spec *specs.Spec, access model.HostAccess) {
	linux := spec.Linux
	shared := map[specs.LinuxNamespaceType]bool{specs.PIDNamespace: access.PID, specs.IPCNamespace: access.IPC}
	linux.Namespaces = slices.DeleteFunc(linux.Namespaces, func(n specs.LinuxNamespace) bool { return shared[n.Type] })
	if access.Privileged || access.NoSeccomp {
		linux.Seccomp = nil
	}
	if !access.Privileged {
		return
	}
	linux.MaskedPaths = nil
	linux.ReadonlyPaths = nil
	for i, m := range spec.Mounts {
		if m.Type == "sysfs" || m.Type == "cgroup" {
			spec.Mounts[i].Options = slices.DeleteFunc(m.Options, func(option string) bool { return option == "ro" })
		}
	}
	chosen := linux.Devices
	for _, d := range hostDevices() {
		if !slices.ContainsFunc(chosen, func(o specs.LinuxDevice) bool { return o.Path == d.Path }) {
			linux.Devices = append(linux.Devices, d)
		}
	}
	linux.Resources.Devices = []specs.LinuxDeviceCgroup{{Allow: true, Access: "rwm"}}
}

// hostDevices returns the devices in /dev, except those of which a container has its own.
func hostDevices() []specs.LinuxDevice {
	own := []string{"console", "ptmx", "pts", "shm", "mqueue", ".lxc", ".lxd-mounts"}
	found := &specs.Linux{Resources: &specs.LinuxResources{}}
	entries, _ := os.ReadDir("/dev")
	for _, e := range entries {
		isLink := e.Type()&os.ModeSymlink != 0
		if isLink || slices.Contains(own, e.Name()) {
			continue
		}
		path := "/dev/" + e.Name()
		_ = addDevice(found, model.Device{Source: path, Target: path}) // not every entry has a device
	}
	return found.Devices
}
