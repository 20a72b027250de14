package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/profiles/seccomp"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
)

// initPath is the path of Spec.Init in the container.
const initPath = "/dev/init"

// Spec describes a container. Its network namespace is that of the process that creates it.
type Spec struct {
	Engine Config
	// Task has the settings of the task, with the node's defaults for ulimits and no-new-privileges.
	Task         executor.Spec
	Capabilities uint64
	// Dir has the files resolv.conf, hosts and hostname.
	Dir string
	// Init is a static program of the node with its first arguments. If it is set, it starts the command.
	Init []string
	// Cgroup is the path of its cgroup. If it is empty, that lies below Engine.Cgroup.
	Cgroup string `json:",omitempty"`
}

// DefaultCapabilities returns the set that images expect, because Docker grants it.
func DefaultCapabilities() uint64 {
	return swarmnet.CapabilitySet(strings.Fields(`CAP_AUDIT_WRITE CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_FSETID
		CAP_KILL CAP_MKNOD CAP_NET_BIND_SERVICE CAP_NET_RAW CAP_SETFCAP CAP_SETGID CAP_SETPCAP CAP_SETUID
		CAP_SYS_CHROOT`))
}

// commandLine combines the entrypoint and arguments of a task with those of its image. Another entrypoint discards the
// image's arguments.
func commandLine(c swarmnet.Container, image oci.ImageConfig) []string {
	entry, args := image.Entrypoint, image.Cmd
	if len(c.Entrypoint) > 0 {
		entry, args = c.Entrypoint, nil
	}
	if slices.Equal(entry, []string{""}) {
		entry = nil
	}
	if len(c.Args) > 0 {
		args = c.Args
	}
	return slices.Concat(entry, args)
}

// environment merges lists of KEY=VALUE. Later ones take precedence.
func environment(tty bool, lists ...[]string) []string {
	defaults := []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	if tty {
		defaults = append(defaults, "TERM=xterm")
	}
	var out []string
	at := map[string]int{}
	for _, kv := range append(defaults, slices.Concat(lists...)...) {
		key, _, ok := strings.Cut(kv, "=")
		if i, seen := at[key]; seen && ok {
			out[i] = kv
		} else if ok {
			at[key], out = len(out), append(out, kv)
		}
	}
	return out
}

// runtime returns the configuration for runc, with root as the user.
func (s Spec) runtime(image oci.ImageConfig) (*specs.Spec, error) {
	t := s.Task
	process, err := s.process(image)
	if err != nil {
		return nil, err
	}
	mounts, err := s.mounts()
	if err != nil {
		return nil, err
	}
	linux := &specs.Linux{
		CgroupsPath: s.cgroup(), Resources: resources(t.Limits), Sysctl: map[string]string{},
		Namespaces: []specs.LinuxNamespace{
			{Type: specs.PIDNamespace}, {Type: specs.IPCNamespace},
			{Type: specs.UTSNamespace}, {Type: specs.MountNamespace},
			{Type: specs.NetworkNamespace, Path: fmt.Sprintf("/proc/%d/ns/net", os.Getpid())},
		},
		MaskedPaths: strings.Fields(`/proc/acpi /proc/asound /proc/interrupts /proc/kcore /proc/keys /proc/latency_stats
			/proc/sched_debug /proc/scsi /proc/timer_list /proc/timer_stats /sys/devices/virtual/powercap /sys/firmware`),
		ReadonlyPaths: strings.Fields("/proc/bus /proc/fs /proc/irq /proc/sys /proc/sysrq-trigger"),
	}
	if unified() {
		linux.Namespaces = append(linux.Namespaces, specs.LinuxNamespace{Type: specs.CgroupNamespace})
	}
	if t.OwnNetwork {
		linux.Sysctl["net.ipv4.ip_unprivileged_port_start"] = "0"
	}
	maps.Copy(linux.Sysctl, t.Sysctls)
	out := &specs.Spec{
		Version: "1.0.2", Hostname: t.Hostname, Root: &specs.Root{Path: "rootfs", Readonly: t.Container.ReadOnly},
		Process: process, Mounts: mounts, Linux: linux,
	}
	linux.Seccomp, err = seccomp.GetDefaultProfile(out)
	return out, err
}

func (s Spec) cgroup() string { return cmp.Or(s.Cgroup, path.Join(s.Engine.Cgroup, string(s.Task.ID))) }

func unified() bool { return unix.Access("/sys/fs/cgroup/cgroup.controllers", unix.F_OK) == nil }

func (s Spec) process(image oci.ImageConfig) (*specs.Process, error) {
	t := s.Task
	p := &specs.Process{
		Args: commandLine(*t.Container, image), Cwd: path.Join("/", cmp.Or(t.Dir, image.WorkingDir)), Terminal: t.TTY,
		Env:         environment(t.TTY, image.Env, []string{"HOSTNAME=" + t.Hostname}, t.Env),
		OOMScoreAdj: &t.OOMScoreAdj, NoNewPrivileges: *t.Privileges.NoNewPrivileges,
	}
	if len(p.Args) == 0 {
		return nil, fmt.Errorf("%w: the image has none, and none was given", executor.ErrNotFound)
	}
	if len(s.Init) > 0 {
		p.Args = slices.Concat([]string{initPath}, s.Init[1:], p.Args)
	}
	var all []string
	for i, name := range swarmnet.CapabilityNames() {
		has, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, uintptr(i), 0, 0, 0)
		if has != 1 && slices.Contains(t.Privileges.CapAdd, name) {
			return nil, fmt.Errorf("%s cannot be added: this node's daemon does not have it", name)
		}
		if has == 1 && s.Capabilities>>i&1 == 1 {
			all = append(all, name)
		}
	}
	p.Capabilities = &specs.LinuxCapabilities{Bounding: all, Permitted: all, Effective: all}
	for _, u := range t.Ulimits {
		p.Rlimits = append(p.Rlimits,
			specs.POSIXRlimit{Type: "RLIMIT_" + strings.ToUpper(u.Name), Soft: uint64(u.Soft), Hard: uint64(u.Hard)})
	}
	return p, nil
}

func resources(l swarmnet.Limits) *specs.LinuxResources {
	// runc adds the usual devices such as /dev/null.
	r := &specs.LinuxResources{Devices: []specs.LinuxDeviceCgroup{{Allow: false, Access: "rwm"}}}
	if l.NanoCPUs != 0 {
		r.CPU = &specs.LinuxCPU{Period: new(uint64(100_000)), Quota: new(int64(l.NanoCPUs / 10_000))}
	}
	if l.MemoryBytes != 0 {
		r.Memory = &specs.LinuxMemory{Limit: new(int64(l.MemoryBytes))}
		if unified() || unix.Access("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes", unix.F_OK) == nil {
			r.Memory.Swap = r.Memory.Limit
		}
	}
	if l.Pids != 0 {
		r.Pids = &specs.LinuxPids{Limit: int64(l.Pids)}
	}
	return r
}

// mounts returns all mounts, each after those that it lies in. A mount of the task replaces a usual one.
func (s Spec) mounts() ([]specs.Mount, error) {
	all := map[string]specs.Mount{}
	add := func(kind, source, target, options string) {
		all[target] = specs.Mount{Type: kind, Source: source, Destination: target, Options: strings.Split(options, ",")}
	}
	const inert = "nosuid,noexec,nodev"
	add("proc", "proc", "/proc", inert)
	add("tmpfs", "tmpfs", "/dev", "nosuid,mode=755,size=64m")
	add("devpts", "devpts", "/dev/pts", "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620,gid=5")
	add("tmpfs", "shm", "/dev/shm", inert+",mode=1777,size=64m")
	add("mqueue", "mqueue", "/dev/mqueue", inert)
	add("sysfs", "sysfs", "/sys", inert+",ro")
	add("cgroup", "cgroup", "/sys/fs/cgroup", inert+",ro")
	for _, name := range []string{"resolv.conf", "hosts", "hostname"} {
		add("bind", filepath.Join(s.Dir, name), "/etc/"+name, "bind,ro") // writes could fill the node's /run
	}
	if len(s.Init) > 0 {
		add("bind", s.Init[0], initPath, "bind,ro")
	}
	for _, m := range s.Task.Mounts {
		access := "rw"
		if m.ReadOnly {
			access = "ro"
		}
		switch o := m.Tmpfs; m.Type {
		case swarmnet.MountVolume:
			add("bind", s.Engine.VolumePath(m.Source), m.Target, "rbind,rprivate,"+access)
		case swarmnet.MountBind:
			if _, err := os.Stat(m.Source); err != nil {
				return nil, fmt.Errorf("mount source %s on this node: %w", m.Source, errors.Unwrap(err))
			}
			if m.ReadOnly && !errors.Is(unix.MountSetattr(-1, "", 0, &unix.MountAttr{}), unix.ENOSYS) {
				access += ",rro" // also the mounts below it, since Linux 5.12
			}
			add("bind", m.Source, m.Target, "rbind,rprivate,"+access)
		default:
			options := fmt.Sprintf("nosuid,nodev,%s,mode=%o,uid=%d,gid=%d", access, cmp.Or(o.Mode, 0o1777), o.UID, o.GID)
			if o.SizeBytes != 0 {
				options += fmt.Sprint(",size=", o.SizeBytes)
			}
			if !o.Exec {
				options += ",noexec"
			}
			add("tmpfs", "tmpfs", m.Target, options)
		}
	}
	byTarget := func(a, b specs.Mount) int { return cmp.Compare(a.Destination, b.Destination) }
	return slices.SortedFunc(maps.Values(all), byTarget), nil
}
