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

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/model"
)

const (
	initPath      = "/dev/init"    // of Spec.Init in the container
	initLibraries = "/dev/init.d/" // has Spec.InitLibraries
)

// Spec describes a container.
type Spec struct {
	Engine Config
	// Task has the settings of the task, with the node's defaults for ulimits and no-new-privileges.
	Task         executor.Spec
	Capabilities uint64
	// Dir has the files resolv.conf, hosts and hostname.
	Dir string
	// BoundedFiles are the files of Dir whose growth cannot fill the node's /run, so that they may be written.
	BoundedFiles []string `json:",omitempty"`
	// Init is a program of the node with its first arguments. If it is set, it starts the command.
	Init []string
	// InitLibraries are the dynamic linker and then the libraries of that program, unless it is static.
	InitLibraries []string `json:",omitempty"`
	// AppArmor is the name of its profile, if it has one.
	AppArmor string `json:",omitempty"`
	// Cgroup is the path of its cgroup. If it is empty, that lies below Engine.Cgroup.
	Cgroup string `json:",omitempty"`
	// Revoked reports whether the container may belong to a later run. No request is then sent. It may be nil.
	Revoked func() bool `json:"-"`
	// Progress is called every few seconds while a slow start is not stuck. It may be nil.
	Progress func() `json:"-"`
	// Shim is shared with other containers, unless this one could delay them. It may be nil.
	Shim *SharedShim `json:"-"`
}

// commandLine combines the entrypoint and arguments of a task with those of its image. Another entrypoint discards the
// image's arguments.
func commandLine(c model.Container, image oci.ImageConfig) []string {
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
func (s Spec) runtime(image oci.ImageConfig, volumes map[string]volume) (*specs.Spec, error) {
	t := s.Task
	process, err := s.process(image)
	if err != nil {
		return nil, err
	}
	mounts, err := s.mounts(volumes)
	if err != nil {
		return nil, err
	}
	linux := &specs.Linux{
		CgroupsPath: s.cgroup(), Resources: resources(t.Limits), Sysctl: map[string]string{},
		Namespaces: []specs.LinuxNamespace{
			{Type: specs.PIDNamespace}, {Type: specs.IPCNamespace},
			{Type: specs.UTSNamespace}, {Type: specs.MountNamespace},
			{Type: specs.NetworkNamespace, Path: t.NetnsPath},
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
		if hasAllGroups() {
			linux.Sysctl["net.ipv4.ping_group_range"] = "0 2147483647"
		}
	}
	for _, d := range t.Container.Devices {
		if err := addDevice(linux, d); err != nil {
			return nil, err
		}
	}
	if err := allowDevices(linux.Resources, t.DeviceRules); err != nil {
		return nil, err
	}
	for _, m := range t.Mounts { // a mount propagates only if the container's root does
		if strings.HasSuffix(m.Propagation, "shared") {
			linux.RootfsPropagation = "shared"
		} else if strings.HasSuffix(m.Propagation, "slave") {
			linux.RootfsPropagation = cmp.Or(linux.RootfsPropagation, "rslave")
		}
	}
	maps.Copy(linux.Sysctl, t.Sysctls)
	out := &specs.Spec{
		Version: "1.0.2", Hostname: t.Hostname, Root: &specs.Root{Path: "rootfs", Readonly: t.Container.ReadOnly},
		Process: process, Mounts: mounts, Linux: linux,
	}
	linux.Seccomp, err = seccompFilter(out)
	openHost(out, t.Container.HostAccess)
	return out, err
}

func (s Spec) cgroup() string { return cmp.Or(s.Cgroup, path.Join(s.Engine.Cgroup, string(s.Task.ID))) }

func unified() bool { return unix.Access("/sys/fs/cgroup/cgroup.controllers", unix.F_OK) == nil }

// hasAllGroups reports whether the user namespace maps all group ids. Otherwise the kernel refuses a range of all.
func hasAllGroups() bool {
	ids, err := os.ReadFile("/proc/self/gid_map")
	return err != nil || slices.Equal(strings.Fields(string(ids)), []string{"0", "0", "4294967295"})
}

// InitCommand returns the words that start Init in the container. The image may have another C library, or none.
func (s Spec) InitCommand() []string {
	command := append([]string{initPath}, s.Init[1:]...)
	var inside []string
	for _, file := range s.InitLibraries {
		inside = append(inside, initLibraries+path.Base(file))
	}
	if len(inside) == 0 {
		return command
	}
	return append([]string{inside[0], "--preload", strings.Join(inside[1:], ":")}, command...)
}

func (s Spec) process(image oci.ImageConfig) (*specs.Process, error) {
	t := s.Task
	p := &specs.Process{
		Args: commandLine(*t.Container, image), Cwd: path.Join("/", cmp.Or(t.Dir, image.WorkingDir)), Terminal: t.TTY,
		Env:         environment(t.TTY, image.Env, []string{"HOSTNAME=" + t.Hostname}, t.Env),
		OOMScoreAdj: &t.OOMScoreAdj, NoNewPrivileges: *t.Privileges.NoNewPrivileges, ApparmorProfile: s.AppArmor,
	}
	for _, name := range t.Container.UnsetEnv {
		p.Env = slices.DeleteFunc(p.Env, func(kv string) bool { return strings.HasPrefix(kv, name+"=") })
	}
	if len(p.Args) == 0 {
		return nil, fmt.Errorf("%w: the image has none, and none was given", executor.ErrNotFound)
	}
	if len(s.Init) > 0 {
		p.Args = append(s.InitCommand(), p.Args...)
	}
	var all []string
	for i, name := range model.CapabilityNames() {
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

func resources(l model.Limits) *specs.LinuxResources {
	// runc adds the usual devices such as /dev/null.
	r := &specs.LinuxResources{Devices: []specs.LinuxDeviceCgroup{{Allow: false, Access: "rwm"}}}
	if l.NanoCPUs != 0 {
		r.CPU = &specs.LinuxCPU{Period: new(uint64(100_000)), Quota: new(int64(l.NanoCPUs / 10_000))}
	}
	if l.MemoryBytes != 0 {
		r.Memory = &specs.LinuxMemory{Limit: new(int64(l.MemoryBytes))}
		if cgroup.CountsSwap() { // otherwise runc 1.1 fails
			r.Memory.Swap = r.Memory.Limit
		}
	}
	if l.Pids != 0 {
		r.Pids = &specs.LinuxPids{Limit: new(int64(l.Pids))}
	}
	return r
}

// mounts returns all mounts, each after those that it lies in. A mount of the task replaces a usual one.
func (s Spec) mounts(volumes map[string]volume) ([]specs.Mount, error) {
	all := map[string]specs.Mount{}
	add := func(kind, source, target, options string) {
		all[target] = specs.Mount{Type: kind, Source: source, Destination: target, Options: strings.Split(options, ",")}
	}
	const inert = "nosuid,noexec,nodev"
	add("proc", "proc", "/proc", inert)
	add("tmpfs", "tmpfs", "/dev", "nosuid,mode=755,size=64m")
	add("devpts", "devpts", "/dev/pts", "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620,gid=5")
	shmSize := cmp.Or(s.Task.Container.ShmSizeBytes, 64<<20)
	add("tmpfs", "shm", "/dev/shm", fmt.Sprint(inert, ",mode=1777,size=", shmSize))
	if s.Task.Container.HostAccess.IPC {
		add("bind", "/dev/shm", "/dev/shm", "rbind,rprivate")
	}
	add("mqueue", "mqueue", "/dev/mqueue", inert)
	add("sysfs", "sysfs", "/sys", inert+",ro")
	add("cgroup", "cgroup", "/sys/fs/cgroup", inert+",ro")
	for _, name := range []string{"resolv.conf", "hosts", "hostname"} {
		bounded := slices.Contains(s.BoundedFiles, name)
		options := "bind,ro"
		if bounded && !s.Task.Container.ReadOnly {
			options = "bind," + inert
		}
		add("bind", filepath.Join(s.Dir, name), "/etc/"+name, options)
	}
	if len(s.Init) > 0 {
		add("bind", s.Init[0], initPath, "bind,ro")
	}
	for _, file := range s.InitLibraries {
		add("bind", file, initLibraries+path.Base(file), "bind,ro")
	}
	for _, m := range s.Task.Mounts {
		access := "rw"
		if m.ReadOnly {
			access = "ro"
		}
		switch o := m.Tmpfs; m.Type {
		case model.MountVolume:
			add("bind", volumes[m.Target].source, m.Target, "rbind,rprivate,"+access)
		case model.MountBind:
			if s.showsVolumes(m) {
				if err := s.Engine.createView(); err != nil {
					return nil, err
				}
				add("bind", s.Engine.VolumePath(viewName), m.Target, "bind,rprivate,ro")
				add("bind", s.Engine.Volumes, path.Join(m.Target, viewStore), "bind,rprivate,"+access)
				continue
			}
			source, err := os.Stat(m.Source)
			isFile := err == nil && !source.IsDir() // it has no mounts below it, and crun 1.8 refuses rro for it
			if m.CreateSource && errors.Is(err, os.ErrNotExist) {
				err = os.MkdirAll(m.Source, 0o755)
			}
			if err != nil {
				return nil, model.CauseMount.Of(m.Source).
					Errorf("mount source %s on this node: %w", m.Source, errors.Unwrap(err))
			}
			if m.ReadOnly && !isFile && !errors.Is(unix.MountSetattr(-1, "", 0, &unix.MountAttr{}), unix.ENOSYS) {
				access += ",rro" // also the mounts below it, since Linux 5.12
			}
			add("bind", m.Source, m.Target, "rbind,"+cmp.Or(m.Propagation, "rprivate")+","+access)
		default:
			options := fmt.Sprintf("nosuid,nodev,%s,mode=%o,uid=%d,gid=%d", access, cmp.Or(o.Mode, 0o1777), o.UID, o.GID)
			if o.SizeBytes != 0 {
				options += fmt.Sprint(",size=", o.SizeBytes)
			}
			if !o.Exec {
				options += ",noexec"
			}
			if more := s.Task.TmpfsOptions[m.Target]; more != "" { // the later option wins
				options += "," + more
			}
			add("tmpfs", "tmpfs", m.Target, options)
		}
	}
	byTarget := func(a, b specs.Mount) int { return cmp.Compare(a.Destination, b.Destination) }
	return slices.SortedFunc(maps.Values(all), byTarget), nil
}
