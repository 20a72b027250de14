package model

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Unconfined is the value of HostAccess.AppArmor for no profile.
const Unconfined = "unconfined"

// HostAccess has the parts of a container's isolation that are lifted.
type HostAccess struct {
	// Privileged grants all capabilities and devices, makes /proc and /sys writable, and lifts seccomp and AppArmor.
	Privileged bool   `json:",omitzero"`
	PID        bool   `json:",omitzero"` // it shares the host's process ids
	IPC        bool   `json:",omitzero"` // it shares the host's IPC objects and /dev/shm
	NoSeccomp  bool   `json:",omitzero"`
	AppArmor   string `json:",omitzero"` // a profile of the node, or Unconfined; empty: swarmnet's
}

// SecurityOptions returns the settings that --security-opt takes.
func (h HostAccess) SecurityOptions() (options []string) {
	if h.NoSeccomp {
		options = append(options, "seccomp="+Unconfined)
	}
	if h.AppArmor != "" {
		options = append(options, "apparmor="+h.AppArmor)
	}
	return options
}

// Validate checks the settings without knowledge of a node.
func (h HostAccess) Validate() error {
	if h.AppArmor != "" && !spelled(h.AppArmor, letters+digits+"/", "_.-", 255) {
		return fmt.Errorf("%.80q is not the name of an AppArmor profile", h.AppArmor)
	}
	return nil
}

// HostAccess returns that of the task's container. It is zero for a program of the host.
func (t TaskSpec) HostAccess() HostAccess {
	if t.Container == nil {
		return HostAccess{}
	}
	return t.Container.HostAccess
}

var netAdmin = CapabilitySet([]string{"CAP_NET_ADMIN"})

// AdministersNetwork reports whether the task has asked for the capability to change its network stack.
func (t TaskSpec) AdministersNetwork() bool {
	return t.HostAccess().Privileged || t.Privileges.Capabilities(0)&netAdmin != 0
}

func (t TaskSpec) validateHostAccess() error {
	access := t.HostAccess()
	for _, key := range slices.Sorted(maps.Keys(t.Sysctls)) {
		if access.IPC && SysctlNamespace(key) == "ipc" {
			return fmt.Errorf("sysctl %s would change the host, whose IPC the container shares: leave one out", key)
		}
	}
	if len(t.CDIDevices()) > MaxCDIDevices {
		return fmt.Errorf("%d CDI devices are too many: at most %d are possible", len(t.CDIDevices()), MaxCDIDevices)
	}
	for _, name := range t.CDIDevices() {
		if err := ValidateCDIDevice(name); err != nil {
			return err
		}
	}
	return access.Validate()
}

// MaxCDIDevices is the most names of the Container Device Interface that a task asks for, or a node reports.
const MaxCDIDevices = 256

// IsCDIDevice reports whether a user means a name of the Container Device Interface, and not a path.
func IsCDIDevice(s string) bool { return !strings.HasPrefix(s, "/") && strings.Contains(s, "=") }

// ValidateCDIDevice returns an error unless name has the form VENDOR/CLASS=NAME.
func ValidateCDIDevice(name string) error {
	kind, device, _ := strings.Cut(name, "=")
	vendor, class, _ := strings.Cut(kind, "/")
	isKind := spelled(vendor, letters, digits+"_.-", 253) && spelled(class, letters, digits+"_.-", 63)
	if !isKind || !spelled(device, letters+digits, "_.-:", 128) {
		return fmt.Errorf("%.80q is not the name of a CDI device, such as nvidia.com/gpu=all", name)
	}
	return nil
}

// CDIDevices returns those of the task's container.
func (t TaskSpec) CDIDevices() []string {
	if t.Container == nil {
		return nil
	}
	return t.Container.CDIDevices
}

// MissingDevice returns a CDI device of the task that is not among the offered ones, or "".
func (t TaskSpec) MissingDevice(offered []string) string {
	for _, name := range t.CDIDevices() {
		if !slices.Contains(offered, name) {
			return name
		}
	}
	return ""
}

// HasDevicesOf reports whether the node offers all CDI devices of a task. Unlike a constraint, this only decides where
// new tasks go, because drivers write their files again after a boot or an update.
func (n Node) HasDevicesOf(t TaskSpec) bool { return t.MissingDevice(n.Description.CDIDevices) == "" }
