package swarmnet

import (
	"slices"
	"strings"
)

// Resources is an amount of processor time and memory.
type Resources struct {
	NanoCPUs    uint64 // billionths of one processor
	MemoryBytes uint64
}

// Limits bound all processes of a task together. A field that is 0 sets no limit.
type Limits struct {
	NanoCPUs    uint64 // billionths of one processor
	MemoryBytes uint64 // swap counts, too
	Pids        uint64 // processes and threads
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
