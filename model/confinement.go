package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode"
)

// Resources is an amount of processor time and memory.
type Resources struct {
	NanoCPUs    uint64 // billionths of one processor
	MemoryBytes uint64
}

// Limits bound all processes of a task together. A field that is 0 sets no limit, except for Pids.
type Limits struct {
	NanoCPUs    uint64 // billionths of one processor
	MemoryBytes uint64 // swap counts, too
	Pids        uint64 // processes and threads; 0: a share of the host's
}

// UnlimitedPids is the Limits.Pids that limits nothing. It is PID_MAX_LIMIT of the kernel.
const UnlimitedPids = 1 << 22

// PidsLimit returns Limits.Pids for a number of Docker's, in which -1 means no limit.
func PidsLimit(n int64) uint64 {
	if n < 0 {
		return UnlimitedPids
	}
	return uint64(n)
}

// Controllers returns the cgroup controllers that enforce the limits.
func (l Limits) Controllers() []string {
	var out []string
	if l.NanoCPUs != 0 {
		out = append(out, "cpu")
	}
	if l.MemoryBytes != 0 {
		out = append(out, "memory")
	}
	if l.Pids != 0 {
		out = append(out, "pids")
	}
	return out
}

// TaskResources has the limits that a node enforces, and the reservations that the scheduler counts.
type TaskResources struct {
	Limits       Limits
	Reservations Resources
}

// Unlimited is the value of a Ulimit that sets no limit.
const Unlimited = -1

// Ulimit is a limit of each process of a task, as in setrlimit(2).
type Ulimit struct {
	Name       string // one of UlimitNames
	Soft, Hard int64
}

// UlimitNames returns the possible names of a Ulimit.
func UlimitNames() []string {
	return strings.Fields(`as core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime
		sigpending stack`)
}

// AllCapabilities stands for every capability in the lists of Privileges.
const AllCapabilities = "ALL"

// CapabilityNames returns the names of capabilities(7). The index is the kernel's number.
func CapabilityNames() []string {
	return strings.Fields(`CAP_CHOWN CAP_DAC_OVERRIDE CAP_DAC_READ_SEARCH CAP_FOWNER CAP_FSETID CAP_KILL CAP_SETGID
		CAP_SETUID CAP_SETPCAP CAP_LINUX_IMMUTABLE CAP_NET_BIND_SERVICE CAP_NET_BROADCAST CAP_NET_ADMIN CAP_NET_RAW
		CAP_IPC_LOCK CAP_IPC_OWNER CAP_SYS_MODULE CAP_SYS_RAWIO CAP_SYS_CHROOT CAP_SYS_PTRACE CAP_SYS_PACCT
		CAP_SYS_ADMIN CAP_SYS_BOOT CAP_SYS_NICE CAP_SYS_RESOURCE CAP_SYS_TIME CAP_SYS_TTY_CONFIG CAP_MKNOD CAP_LEASE
		CAP_AUDIT_WRITE CAP_AUDIT_CONTROL CAP_SETFCAP CAP_MAC_OVERRIDE CAP_MAC_ADMIN CAP_SYSLOG CAP_WAKE_ALARM
		CAP_BLOCK_SUSPEND CAP_AUDIT_READ CAP_PERFMON CAP_BPF CAP_CHECKPOINT_RESTORE`)
}

// Privileges are changes to the privileges that a node gives its tasks by default.
type Privileges struct {
	CapAdd, CapDrop []string // of CapabilityNames, or AllCapabilities
	// NoNewPrivileges makes set-user-id bits and file capabilities void. nil means the node's default.
	NoNewPrivileges *bool
}

// IsZero reports whether p changes nothing.
func (p Privileges) IsZero() bool {
	return len(p.CapAdd) == 0 && len(p.CapDrop) == 0 && p.NoNewPrivileges == nil
}

// Capabilities applies the changes to a set with a bit for each capability. A name takes precedence over ALL.
func (p Privileges) Capabilities(set uint64) uint64 {
	switch {
	case slices.Contains(p.CapAdd, AllCapabilities):
		set = ^uint64(0)
	case slices.Contains(p.CapDrop, AllCapabilities):
		set = 0
	}
	return set&^CapabilitySet(p.CapDrop) | CapabilitySet(p.CapAdd)
}

// CapabilitySet returns a set with a bit for each named capability. It ignores AllCapabilities.
func CapabilitySet(names []string) (set uint64) {
	for i, name := range CapabilityNames() {
		if slices.Contains(names, name) {
			set |= 1 << i
		}
	}
	return set
}

// DefaultCapabilities returns the set that images expect, because Docker grants it.
func DefaultCapabilities() uint64 {
	return CapabilitySet(strings.Fields(`CAP_AUDIT_WRITE CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_FSETID
		CAP_KILL CAP_MKNOD CAP_NET_BIND_SERVICE CAP_NET_RAW CAP_SETFCAP CAP_SETGID CAP_SETPCAP CAP_SETUID
		CAP_SYS_CHROOT`))
}

// MountType is the kind of a Mount.
type MountType uint8

const (
	MountTmpfs  MountType = iota // an empty file system in memory, which ends with the task
	MountBind                    // a file or directory of the node
	MountVolume                  // a named directory that the node keeps for containers
)

// Mount is a file system that only one task sees.
type Mount struct {
	Type     MountType
	Source   string // the path for MountBind, the name for MountVolume; a volume without one ends with its task
	Target   string
	ReadOnly bool
	Tmpfs    TmpfsOptions // MountTmpfs only

	// These are only for MountBind in a container.
	Propagation  string `json:",omitzero"` // one of Propagations; empty: the first
	CreateSource bool   `json:",omitzero"` // a missing source is created as a directory

	// DockerAPI replaces the source of a bind of Docker's socket. See ServiceSpec.WithDockerSocket.
	DockerAPI string `json:",omitzero"`

	// These are only for MountVolume.
	NoCopy  bool           `json:",omitzero"`  // an empty volume is not filled with the image's files
	Subpath string         `json:",omitzero"`  // the part of the volume that is mounted
	Volume  *VolumeOptions `json:",omitempty"` // a node that lacks the volume creates it with these
}

// Unnamed reports whether m is a volume that ends with its task.
func (m Mount) Unnamed() bool { return m.Type == MountVolume && m.Source == "" }

// Propagations returns the possible values of Mount.Propagation, as in mount(8).
func Propagations() []string { return strings.Fields("rprivate private rshared shared rslave slave") }

// VolumeOptions are the settings of a volume. If it has a Device, that is mounted while containers use the volume.
type VolumeOptions struct {
	Labels map[string]string
	// These are the options type, device and o of Docker's driver local.
	Type, Device, Options string
}

// Remote reports whether the volume's files are on a server, so that each node has the same ones. o may be nil.
func (o *VolumeOptions) Remote() bool {
	return o != nil && slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3", "ceph"}, o.Type)
}

// TmpfsOptions are the settings of a tmpfs.
type TmpfsOptions struct {
	SizeBytes uint64 // 0: half of the node's memory
	Mode      uint32 // permissions as in chmod(2); 0: 01777
	UID, GID  uint32
	Exec      bool // programs in it may be run
}

// SysctlNamespace returns the kind of namespace that has its own value of a sysctl: "net", "ipc" or "uts". It returns
// "" for a setting of the whole host.
func SysctlNamespace(key string) string {
	switch key {
	case "kernel.msgmax", "kernel.msgmnb", "kernel.msgmni", "kernel.sem",
		"kernel.shmall", "kernel.shmmax", "kernel.shmmni", "kernel.shm_rmid_forced":
		return "ipc"
	case "kernel.domainname":
		return "uts"
	}
	switch {
	case strings.HasPrefix(key, "fs.mqueue."):
		return "ipc"
	case strings.HasPrefix(key, "net."):
		return "net"
	}
	return ""
}

const (
	minNanoCPUs = 1e7 // the kernel's least quota is 1 ms, here of every 100 ms
	maxNanoCPUs = 1e5 * 1e9
	minMemory   = 6 << 20 // hardly a program starts with less
	maxMemory   = 1 << 60
)

// validateConfinement checks resources, privileges, sysctls and mounts.
func (t TaskSpec) validateConfinement() error {
	if t.OOMScoreAdj < -1000 || t.OOMScoreAdj > 1000 {
		return fmt.Errorf("OOM score %d is not possible: expected a number from -1000 to 1000", t.OOMScoreAdj)
	}
	return cmp.Or(t.Resources.validate(), t.Privileges.Validate(), validateUlimits(t.Ulimits),
		validateSysctls(t.Sysctls), validateMounts(t.Mounts, Mount.Validate))
}

func (r TaskResources) validate() error {
	limit, reserved := r.Limits, r.Reservations
	switch {
	case limit.NanoCPUs != 0 && limit.NanoCPUs < minNanoCPUs:
		return fmt.Errorf("a limit of %g CPUs is too low: the least is 0.01", float64(limit.NanoCPUs)/1e9)
	case limit.MemoryBytes != 0 && limit.MemoryBytes < minMemory:
		return fmt.Errorf("a memory limit of %d bytes is too low: the least is 6 MiB", limit.MemoryBytes)
	case max(limit.NanoCPUs, reserved.NanoCPUs) > maxNanoCPUs:
		return errors.New("more than 100000 CPUs are not possible")
	case max(limit.MemoryBytes, reserved.MemoryBytes) > maxMemory:
		return errors.New("more than 1 EiB of memory is not possible")
	case limit.Pids > UnlimitedPids:
		return fmt.Errorf("a limit of %d processes is too high: the kernel has at most %d", limit.Pids, UnlimitedPids)
	case limit.NanoCPUs != 0 && reserved.NanoCPUs > limit.NanoCPUs:
		return errors.New("the CPU reservation is above the limit: lower it, or raise the limit")
	case limit.MemoryBytes != 0 && reserved.MemoryBytes > limit.MemoryBytes:
		return errors.New("the memory reservation is above the limit: lower it, or raise the limit")
	}
	return nil
}

// Validate checks the names of the capabilities.
func (p Privileges) Validate() error {
	for _, name := range slices.Concat(p.CapAdd, p.CapDrop) {
		if name != AllCapabilities && !slices.Contains(CapabilityNames(), name) {
			return fmt.Errorf("capability %q does not exist: expected ALL or a name such as CAP_NET_RAW", name)
		}
		if slices.Contains(p.CapAdd, name) && slices.Contains(p.CapDrop, name) {
			return fmt.Errorf("capability %s is both added and dropped: choose one", name)
		}
	}
	return nil
}

// Validate checks the name and the values.
func (u Ulimit) Validate() error {
	switch {
	case !slices.Contains(UlimitNames(), u.Name):
		return fmt.Errorf("ulimit %q does not exist: expected one of %s", u.Name, strings.Join(UlimitNames(), ", "))
	case u.Soft < Unlimited || u.Hard < Unlimited:
		return fmt.Errorf("ulimit %s is negative: only -1 is possible, for no limit", u.Name)
	case uint64(u.Soft) > uint64(u.Hard):
		return fmt.Errorf("ulimit %s has the soft limit %d above the hard limit %d", u.Name, u.Soft, u.Hard)
	}
	return nil
}

func validateUlimits(all []Ulimit) error {
	for i, u := range all {
		if err := u.Validate(); err != nil {
			return err
		}
		if slices.ContainsFunc(all[:i], func(o Ulimit) bool { return o.Name == u.Name }) {
			return fmt.Errorf("ulimit %s is given twice", u.Name)
		}
	}
	return nil
}

// ipv6Switches are the sysctls by which a task may turn IPv6 off. The last one does not concern its networks.
var ipv6Switches = []string{
	"net.ipv6.conf.all.disable_ipv6", "net.ipv6.conf.default.disable_ipv6", "net.ipv6.conf.lo.disable_ipv6",
}

// SwitchesIPv6 reports whether the task has a sysctl that turns IPv6 on or off.
func (t TaskSpec) SwitchesIPv6() bool {
	return slices.ContainsFunc(ipv6Switches, func(key string) bool { return t.Sysctls[key] != "" })
}

// DisablesIPv6 reports whether the task turns IPv6 off on its interfaces. It then gets no IPv6 addresses.
func (t TaskSpec) DisablesIPv6() bool {
	off := func(key string) bool { return t.Sysctls[key] != "" && t.Sysctls[key] != "0" }
	return slices.ContainsFunc(ipv6Switches[:2], off)
}

// networkSysctl reports whether the agent keeps a sysctl at its own value in sandboxes.
func networkSysctl(key string) bool {
	switch path.Ext(key) {
	case ".rp_filter", ".accept_dad", ".accept_ra":
		return true
	case ".disable_ipv6":
		return !slices.Contains(ipv6Switches, key)
	}
	return strings.HasPrefix(key, "net.ipv4.vs.") || strings.HasPrefix(key, "net.netfilter.nf_conntrack_tcp_")
}

func validateSysctls(all map[string]string) error {
	odd := func(r rune) bool { return r == '/' || r <= ' ' || r > '~' }
	for _, key := range slices.Sorted(maps.Keys(all)) {
		switch value := all[key]; {
		case strings.ContainsFunc(key, odd) || slices.Contains(strings.Split(key, "."), ""):
			return fmt.Errorf("%q is not the name of a sysctl: write it like net.core.somaxconn", key)
		case SysctlNamespace(key) == "":
			return fmt.Errorf("sysctl %s would change the whole host: a task has its own net.*, fs.mqueue.*, "+
				"kernel.msg*, kernel.sem, kernel.shm* and kernel.domainname", key)
		case networkSysctl(key) && path.Ext(key) == ".disable_ipv6":
			return fmt.Errorf("sysctl %s cannot be changed for one interface: set %s", key, ipv6Switches[0])
		case networkSysctl(key):
			return fmt.Errorf("sysctl %s cannot be changed: swarmnet sets it, because its networks rely on it", key)
		case value == "" || strings.ContainsAny(value, "\x00\r\n"):
			return fmt.Errorf("sysctl %s needs a value of one line, not %q", key, value)
		}
	}
	return nil
}

// plainPath reports whether a path is absolute, in its shortest form, and without control characters.
func plainPath(p string) bool {
	return path.IsAbs(p) && path.Clean(p) == p && !strings.ContainsFunc(p, unicode.IsControl)
}

// Validate checks the mount without knowledge of a node's files.
func (m Mount) Validate() error { return m.validate(false) }

func (m Mount) inProc() bool { return strings.HasPrefix(m.Target+"/", "/proc/") }

func (m Mount) validate(mayHideProc bool) error {
	hidesDevices := m.Target == "/dev" && m.Type == MountTmpfs
	hidesProc := m.inProc() && !mayHideProc
	switch {
	case m.Type > MountVolume:
		return fmt.Errorf("mount type %s does not exist: tmpfs, bind and volume do", m.Type)
	case !plainPath(m.Target) || m.Target == "/":
		return fmt.Errorf("mount target %q is not possible: expected an absolute path such as /tmp", m.Target)
	case hidesDevices || hidesProc:
		return fmt.Errorf("mount target %s is not possible: a task has its own /dev and /proc", m.Target)
	case m.Type == MountBind && !plainPath(m.Source):
		return fmt.Errorf("mount source %q is not possible: expected an absolute path on the node", m.Source)
	case m.Type != MountTmpfs && m.Tmpfs != TmpfsOptions{}:
		return fmt.Errorf("the %s mount on %s takes no options of a tmpfs", m.Type, m.Target)
	case m.Type != MountBind && (m.Propagation != "" || m.CreateSource):
		return fmt.Errorf("the %s mount on %s takes no options of a bind mount", m.Type, m.Target)
	case m.DockerAPI != "" && !m.BindsDockerSocket():
		return fmt.Errorf("the mount on %s is no bind of /var/run/docker.sock, so it cannot get Docker's API", m.Target)
	case !slices.Contains([]string{"", DockerSocketFull, DockerSocketReadOnly}, m.DockerAPI):
		return fmt.Errorf("socket %q of Docker's API does not exist: full and read-only do", m.DockerAPI)
	case m.Type != MountVolume && (m.NoCopy || m.Subpath != "" || m.Volume != nil):
		return fmt.Errorf("the %s mount on %s takes no options of a volume", m.Type, m.Target)
	case m.Propagation != "" && !slices.Contains(Propagations(), m.Propagation):
		return fmt.Errorf("propagation %q does not exist: %s do", m.Propagation, strings.Join(Propagations(), ", "))
	case m.Type == MountVolume:
		return m.validateVolume()
	case m.Type == MountTmpfs && m.Source != "":
		return fmt.Errorf("the tmpfs on %s takes no source", m.Target)
	case m.Tmpfs.Mode > 0o7777:
		return fmt.Errorf("mode %o of the tmpfs on %s is not possible: the highest is 7777", m.Tmpfs.Mode, m.Target)
	}
	return nil
}

func (m Mount) validateVolume() error {
	switch {
	case m.Subpath != "" && !plainPath("/"+m.Subpath):
		return fmt.Errorf("subpath %q is not possible: expected a path within the volume, such as a/b", m.Subpath)
	case m.Subpath != "" && m.Unnamed():
		return fmt.Errorf("the volume on %s needs a name to have a subpath", m.Target)
	case m.Volume != nil:
		if err := m.Volume.Validate(); err != nil {
			return fmt.Errorf("the volume on %s: %w", m.Target, err)
		}
	}
	if m.Unnamed() {
		return nil
	}
	return ValidateVolumeName(m.Source)
}

// maxMountText is the most that mount(2) takes as a source or as options.
const maxMountText = 4095

// Validate checks the settings. Its errors do not quote Options, which may have a password.
func (o VolumeOptions) Validate() error {
	odd := func(s string) bool { return len(s) > maxMountText || strings.ContainsFunc(s, unicode.IsControl) }
	switch {
	case (o.Type == "") != (o.Device == ""), o.Type == "" && o.Options != "":
		return errors.New("the options of a volume need both type and device")
	case o.Type != "" && !spelled(o.Type, letters+digits, "._-", 64):
		return errors.New("the option type is not the name of a file system, such as nfs, cifs or none")
	case odd(o.Device) || odd(o.Options):
		return fmt.Errorf("the options device and o are one line of at most %d bytes each", maxMountText)
	}
	return checkLabels(o.Labels)
}

func validateMounts(all []Mount, check func(Mount) error) error {
	seen := map[string]bool{}
	for _, m := range all {
		if err := check(m); err != nil {
			return err
		}
		if seen[m.Target] {
			return fmt.Errorf("%s is the target of two mounts", m.Target)
		}
		seen[m.Target] = true
	}
	return nil
}

// hasNetSysctl reports whether the task changes a setting of its network stack.
func (t TaskSpec) hasNetSysctl() bool {
	for key := range t.Sysctls {
		if SysctlNamespace(key) == "net" {
			return true
		}
	}
	return false
}
