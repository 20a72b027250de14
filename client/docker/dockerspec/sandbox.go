package dockerspec

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/spec/buildx"
	"github.com/swarmnet/swarmnet/model"
)

// ContainerRequest is Docker's request for a new container.
type ContainerRequest struct {
	container.CreateRequest
	MacAddress network.HardwareAddr // before API 1.44, for the first network
}

// SandboxFromDocker returns the spec for a container, and notes on what has no effect. image has the settings of its
// image. The spec has no name, its networks and VolumesFrom are not resolved, and it is not validated.
func SandboxFromDocker(d ContainerRequest, image container.Config) (model.SandboxSpec, []Note, error) {
	var r reader
	c, h := value(d.Config), value(d.HostConfig)
	s := model.SandboxSpec{AutoRemove: h.AutoRemove, DeviceRules: texts(h.DeviceCgroupRules)}
	r.workload(&s.Task, c, h, image)
	if r.refusal != nil {
		return model.SandboxSpec{}, r.notes, r.refusal
	}
	r.restart(&s, h.RestartPolicy)
	r.attachments(&s, d)
	r.links(&s, d)
	r.published(&s, c, h, image)
	r.confinement(&s.Task, h)
	r.files(&s, c, h)
	r.unsupported(h)
	if r.refusal != nil {
		return model.SandboxSpec{}, r.notes, r.refusal
	}
	return s, r.notes, nil
}

// workload reads the settings that the containers of services have, too.
func (r *reader) workload(t *model.TaskSpec, c container.Config, h container.HostConfig, image container.Config) {
	d := swarm.ContainerSpec{
		Image: c.Image, Command: c.Entrypoint, Args: c.Cmd, Env: c.Env, Labels: c.Labels, Hostname: c.Hostname,
		Dir: c.WorkingDir, User: c.User, TTY: c.Tty, OpenStdin: c.OpenStdin, StopSignal: c.StopSignal,
		Healthcheck: c.Healthcheck, ReadOnly: h.ReadonlyRootfs, Init: h.Init, Groups: h.GroupAdd, Ulimits: h.Ulimits,
		Sysctls: map[string]string{}, OomScoreAdj: int64(h.OomScoreAdj), Isolation: h.Isolation, Mounts: h.Mounts,
		CapabilityAdd: h.CapAdd, CapabilityDrop: h.CapDrop,
		DNSConfig: &swarm.DNSConfig{Nameservers: h.DNS, Search: h.DNSSearch, Options: h.DNSOptions},
	}
	maps.Copy(d.Sysctls, h.Sysctls)
	if c.Domainname != "" {
		d.Sysctls["kernel.domainname"] = c.Domainname
	}
	if c.Entrypoint != nil && len(c.Entrypoint) == 0 { // this removes the image's entrypoint, but not its arguments
		d.Command = []string{""}
		if len(c.Cmd) == 0 {
			d.Args = image.Cmd
		}
	}
	if c.StopTimeout != nil {
		d.StopGracePeriod = new(StopTimeout(*c.StopTimeout))
	}
	if c.Image == "" {
		r.refuse("Image", "a container needs an image")
	}
	r.container(t, d, swarm.Driver{Name: h.LogConfig.Type, Options: h.LogConfig.Config})
	if t.Health != nil {
		t.Health.ReportOnly = true
	}
	names := strings.NewReplacer(inContainer+"Capability", "HostConfig.Cap", inContainer+"Mounts", "HostConfig.Mounts",
		inContainer+"Isolation", "HostConfig.Isolation", inContainer, "",
		"TaskTemplate.LogDriver.Name", "HostConfig.LogConfig.Type",
		"TaskTemplate.LogDriver.Options", "HostConfig.LogConfig.Config", "swarmnet service logs", "docker logs")
	for i, n := range r.notes {
		r.notes[i] = Note{names.Replace(n.Field), names.Replace(n.Text)}
	}
	if n, ok := r.refusal.(*Note); ok {
		n.Field = names.Replace(n.Field)
	}
}

// StopTimeout returns the time for a number of seconds. For Docker, a negative one means no limit.
func StopTimeout(seconds int) time.Duration {
	if seconds < 0 {
		seconds = math.MaxInt32
	}
	return time.Duration(min(seconds, math.MaxInt32)) * time.Second
}

func (r *reader) restart(s *model.SandboxSpec, d container.RestartPolicy) {
	const field = "HostConfig.RestartPolicy"
	var err error
	if s.Task.Restart, s.StartWithDaemon, err = parse.Restart(string(d.Name)); err != nil {
		r.refuse(field, "%q is no restart policy: no, on-failure, always and unless-stopped are", d.Name)
	}
	if d.MaximumRetryCount != 0 && !d.IsOnFailure() {
		r.refuse(field, "only the restart policy on-failure has a MaximumRetryCount")
	}
	s.Task.Restart.MaxAttempts = number[uint32](r, field+".MaximumRetryCount", d.MaximumRetryCount)
}

func (r *reader) limits(h container.HostConfig) (limits model.Limits) {
	limits.MemoryBytes = number[uint64](r, "HostConfig.Memory", h.Memory)
	limits.NanoCPUs = number[uint64](r, "HostConfig.NanoCpus", h.NanoCPUs)
	limits.Pids = model.PidsLimit(value(h.PidsLimit))
	switch {
	case h.CPUQuota <= 0:
		r.passes(h.CPUPeriod != 0, "HostConfig.CpuPeriod", "a period without a quota")
	case h.NanoCPUs != 0 || h.CPUPeriod < 0 || h.CPUQuota > 1e9:
		r.refuse("HostConfig.CpuQuota", "a quota needs a positive period, at most 1,000 s, and no NanoCpus")
	default:
		limits.NanoCPUs = uint64(max(1, h.CPUQuota*1e9/cmp.Or(h.CPUPeriod, 100_000)))
	}
	return limits
}

func (r *reader) confinement(t *model.TaskSpec, h container.HostConfig) {
	t.Resources.Limits = r.limits(h)
	t.Container.ShmSizeBytes = number[uint64](r, "HostConfig.ShmSize", h.ShmSize)
	r.hostAccess(t, h)
	r.devices(t, h)
}

// files adds the older forms of mounts.
func (r *reader) files(s *model.SandboxSpec, c container.Config, h container.HostConfig) {
	t := &s.Task
	for _, text := range h.Binds {
		if strings.HasPrefix(text, ".") {
			r.refuse("HostConfig.Binds", "the source of %q must be an absolute path or the name of a volume", text)
			continue
		}
		m, err := parse.LocalVolume(text)
		r.check("HostConfig.Binds", err)
		m.CreateSource = parse.CreatesSource(m)
		t.Mounts = append(t.Mounts, r.storage("HostConfig.Binds", m))
	}
	for _, target := range sortedKeys(h.Tmpfs) {
		r.tmpfsAt(s, target, h.Tmpfs[target])
	}
	for _, target := range sortedKeys(c.Volumes) {
		m := model.Mount{Type: model.MountVolume, Target: path.Clean(target)}
		if !slices.ContainsFunc(t.Mounts, func(o model.Mount) bool { return o.Target == m.Target }) {
			t.Mounts = append(t.Mounts, m)
		}
	}
}

// tmpfsAt adds a tmpfs with the options of mount(8).
func (r *reader) tmpfsAt(s *model.SandboxSpec, target, options string) {
	var usual, additional []string
	for option := range strings.SplitSeq(options, ",") {
		if model.IsAdditionalTmpfsOption(option) {
			additional = append(additional, option)
		} else {
			usual = append(usual, option)
		}
	}
	m, err := parse.Tmpfs(target + ":" + strings.Join(usual, ","))
	r.check("HostConfig.Tmpfs", err)
	s.Task.Mounts = append(s.Task.Mounts, m)
	if len(additional) == 0 {
		return
	}
	if s.TmpfsOptions == nil {
		s.TmpfsOptions = map[string]string{}
	}
	s.TmpfsOptions[m.Target] = strings.Join(additional, ",")
}

// unsupported refuses the settings without which a container would do something else or have fewer limits, and
// notes the others.
func (r *reader) unsupported(h container.HostConfig) {
	const field = "HostConfig."
	r.lacks(h.MaskedPaths != nil, field+"MaskedPaths", "other masked paths than the usual ones")
	r.lacks(h.ReadonlyPaths != nil, field+"ReadonlyPaths", "other read-only paths than the usual ones")
	r.lacks(h.Umask != nil, field+"Umask", "setting for the umask")
	each := func(names string, do func(name string, v reflect.Value)) {
		for name := range strings.FieldsSeq(names) {
			v := reflect.ValueOf(h).FieldByName(name)
			if !v.IsZero() && (v.Kind() != reflect.Slice && v.Kind() != reflect.Map || v.Len() > 0) {
				do(name, v)
			}
		}
	}
	usual := map[string][]string{"UsernsMode": {"host"}, "VolumeDriver": {"local"}}
	usual["CgroupParent"] = []string{buildx.CgroupParent}
	each("UsernsMode VolumeDriver UTSMode Cgroup CgroupParent",
		func(name string, v reflect.Value) {
			r.lacks(!slices.Contains(usual[name], v.String()), field+name, name+" "+strconv.Quote(v.String()))
		})
	r.lacks(len(h.StorageOpt) > 0, field+"StorageOpt", "StorageOpt")
	each("CpusetCpus CpusetMems", func(name string, v reflect.Value) {
		r.lacks(true, field+name, fmt.Sprintf("%s %v: limit the CPU time with --cpus instead", name, v))
	})
	each(`BlkioDeviceReadBps BlkioDeviceWriteBps BlkioDeviceReadIOps BlkioDeviceWriteIOps IOMaximumIOps
		IOMaximumBandwidth`, func(name string, v reflect.Value) {
		r.lacks(true, field+name, fmt.Sprintf("limits for disks, such as %v: remove it", v))
	})
	each(`Annotations CgroupnsMode CPUShares CPURealtimePeriod CPURealtimeRuntime BlkioWeight BlkioWeightDevice
		CPUCount CPUPercent MemoryReservation`,
		func(name string, _ reflect.Value) { r.passes(true, field+name, name) })
	r.passes(h.MemorySwap != 0 && h.MemorySwap != h.Memory, field+"MemorySwap", "an amount of swap")
	r.passes(or(h.MemorySwappiness, -1) != -1, field+"MemorySwappiness", "swappiness")
	r.passes(value(h.OomKillDisable), field+"OomKillDisable", "OomKillDisable")
}

// VolumeFromDocker returns the settings of a new volume.
func VolumeFromDocker(driver string, options, labels map[string]string) (*model.VolumeOptions, error) {
	var r reader
	o := mount.VolumeOptions{Labels: labels, DriverConfig: &mount.Driver{Name: driver, Options: options}}
	v := r.volume("Driver", o)
	return v, r.refusal
}
