package dockerspec

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/model"
)

// plain is ToDocker without the spec's DockerForm.
func plain(s model.ServiceSpec) swarm.ServiceSpec {
	d := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: s.Name, Labels: ServiceLabels(s)},
		TaskTemplate: taskTo(s.Task),
		UpdateConfig: rolloutTo(s.Update), RollbackConfig: rolloutTo(s.Rollback),
		EndpointSpec: &swarm.EndpointSpec{
			Mode: swarm.ResolutionMode(s.EndpointMode.String()), Ports: each(s.Ports, portTo),
		},
	}
	d.TaskTemplate.Networks = each(s.Networks, attachmentTo)
	if mode := s.Task.NetworkMode; mode != "" {
		d.TaskTemplate.Networks = append(d.TaskTemplate.Networks, ModeAttachment(mode))
	}
	switch replicas := new(uint64(s.Replicas)); s.Mode {
	case model.Global:
		d.Mode.Global = &swarm.GlobalService{}
	case model.GlobalJob:
		d.Mode.GlobalJob = &swarm.GlobalJob{}
	case model.ReplicatedJob:
		most := uint64(cmp.Or(s.MaxConcurrent, s.Replicas))
		d.Mode.ReplicatedJob = &swarm.ReplicatedJob{TotalCompletions: replicas, MaxConcurrent: &most}
	default:
		d.Mode.Replicated = &swarm.ReplicatedService{Replicas: replicas}
	}
	return d
}

// Ports returns published ports.
func Ports(ports []model.PortSpec) []swarm.PortConfig { return each(ports, portTo) }

func portTo(p model.PortSpec) swarm.PortConfig {
	return swarm.PortConfig{
		Name: p.Name, Protocol: network.IPProtocol(p.Protocol.String()), TargetPort: uint32(p.Target),
		PublishedPort: uint32(p.Published), PublishMode: swarm.PortConfigPublishMode(p.Mode.String()),
	}
}

func rolloutTo(c model.UpdateConfig) *swarm.UpdateConfig {
	return &swarm.UpdateConfig{
		Parallelism: uint64(c.Parallelism), Delay: c.Delay, Monitor: c.Monitor,
		Order:         swarm.UpdateOrder(c.Order.String()),
		FailureAction: swarm.FailureAction(c.FailureAction.String()), MaxFailureRatio: float32(c.MaxFailureRatio),
	}
}

func taskTo(t model.TaskSpec) swarm.TaskSpec {
	limit, reserved, r, p := t.Resources.Limits, t.Resources.Reservations, t.Restart, t.Placement
	return swarm.TaskSpec{
		ContainerSpec: containerTo(t), LogDriver: logTo(value(t.Container)),
		ForceUpdate: t.ForceUpdate, Runtime: swarm.RuntimeContainer,
		Resources: &swarm.ResourceRequirements{
			Limits: unlessZero(swarm.Limit{
				NanoCPUs: int64(limit.NanoCPUs), MemoryBytes: int64(limit.MemoryBytes), Pids: pidsToDocker(limit),
			}),
			Reservations: unlessZero(swarm.Resources{
				NanoCPUs: int64(reserved.NanoCPUs), MemoryBytes: int64(reserved.MemoryBytes),
			}),
		},
		RestartPolicy: &swarm.RestartPolicy{
			Condition: swarm.RestartPolicyCondition(r.Condition.String()), Delay: &r.Delay,
			MaxAttempts: new(uint64(r.MaxAttempts)), Window: unlessZero(r.Window),
		},
		Placement: &swarm.Placement{
			Constraints: texts(p.Constraints), MaxReplicas: uint64(p.MaxPerNode),
			Preferences: each(p.Spread, func(key string) swarm.PlacementPreference {
				return swarm.PlacementPreference{Spread: &swarm.SpreadOver{SpreadDescriptor: key}}
			}),
			Platforms: each(p.Platforms, func(name string) swarm.Platform {
				system, arch, _ := strings.Cut(name, "/")
				return swarm.Platform{OS: system, Architecture: arch}
			}),
		},
	}
}

func containerTo(t model.TaskSpec) *swarm.ContainerSpec {
	c := or(t.Container, model.Container{Args: t.Command})
	d := &swarm.ContainerSpec{
		Image: c.Image, Command: texts(c.Entrypoint), Args: texts(c.Args), ReadOnly: c.ReadOnly,
		Init:   unlessZero(c.Init),
		Groups: texts(c.Groups), Labels: labels(t.Labels), Hostname: t.Hostname, Dir: t.Dir,
		Env:  append(texts(t.Env), c.UnsetEnv...),
		User: t.User, TTY: t.TTY, OpenStdin: t.Stdin, Sysctls: labels(t.Sysctls), OomScoreAdj: int64(t.OOMScoreAdj),
		StopSignal: t.StopSignal, StopGracePeriod: new(cmp.Or(t.StopGracePeriod, model.DefaultStopGracePeriod)),
		CapabilityAdd: texts(t.Privileges.CapAdd), CapabilityDrop: texts(t.Privileges.CapDrop),
		Privileges:  privilegesTo(t),
		Healthcheck: healthTo(t.Health, c.Check), Mounts: each(t.Mounts, mountTo),
		Hosts: each(t.Hosts, func(h model.HostEntry) string { return h.Addr.String() + " " + h.Name }),
		DNSConfig: unlessZero(swarm.DNSConfig{
			Nameservers: texts(t.DNS.Servers), Search: texts(t.DNS.Search), Options: texts(t.DNS.Options),
		}),
		Ulimits: each(t.Ulimits, func(u model.Ulimit) *container.Ulimit {
			return &container.Ulimit{Name: u.Name, Soft: u.Soft, Hard: u.Hard}
		}),
	}
	for _, r := range t.Secrets {
		id := string(r.Version)
		f := swarm.SecretReferenceFileTarget{
			Name: r.Target, UID: fmt.Sprint(r.UID), GID: fmt.Sprint(r.GID), Mode: os.FileMode(r.Mode),
		}
		switch {
		case r.Env != "":
		case r.Kind == model.KindConfig:
			file := swarm.ConfigReferenceFileTarget(f)
			d.Configs = append(d.Configs, &swarm.ConfigReference{ConfigName: r.Name, ConfigID: id, File: &file})
		default:
			d.Secrets = append(d.Secrets, &swarm.SecretReference{SecretName: r.Name, SecretID: id, File: &f})
		}
	}
	return d
}

func healthTo(own *model.HealthCheck, image model.ImageCheck) *container.HealthConfig {
	switch {
	case own == nil && image.Off:
		return &container.HealthConfig{Test: []string{"NONE"}}
	case own == nil:
		return unlessZero(container.HealthConfig{
			Interval: image.Interval, Timeout: image.Timeout, Retries: int(image.Retries),
			StartPeriod: image.StartPeriod, StartInterval: image.StartInterval,
		})
	case len(own.Command) == 0:
		return nil
	}
	h := own.WithDefaults()
	test := append([]string{"CMD"}, h.Command...)
	if c := h.Command; len(c) == 3 && c[0] == "/bin/sh" && c[1] == "-c" {
		test = []string{"CMD-SHELL", c[2]}
	}
	return &container.HealthConfig{
		Test: test, Interval: h.Interval, Timeout: h.Timeout, Retries: int(h.Retries), StartPeriod: h.StartPeriod,
		StartInterval: h.StartInterval,
	}
}

func logTo(c model.Container) *swarm.Driver {
	if c.NoLog {
		return &swarm.Driver{Name: noLogDriver}
	}
	l := c.Log
	if l == (model.LogLimits{}) {
		return nil
	}
	options := map[string]string{"max-size": fmt.Sprint(l.MaxSizeBytes), "max-file": fmt.Sprint(l.MaxFiles)}
	maps.DeleteFunc(options, func(_, text string) bool { return text == "0" })
	return &swarm.Driver{Name: "json-file", Options: options}
}

func mountTo(m model.Mount) mount.Mount {
	v := value(m.Volume)
	volume := mount.VolumeOptions{NoCopy: m.NoCopy, Subpath: m.Subpath, Labels: labels(v.Labels)}
	if options := DriverOptions(v); len(options) > 0 {
		volume.DriverConfig = &mount.Driver{Name: "local", Options: options}
	}
	tmpfs := mount.TmpfsOptions{SizeBytes: int64(m.Tmpfs.SizeBytes), Mode: os.FileMode(m.Tmpfs.Mode)}
	if m.Tmpfs.Exec {
		tmpfs.Options = [][]string{{"exec"}}
	}
	bind := mount.BindOptions{Propagation: mount.Propagation(m.Propagation), CreateMountpoint: m.CreateSource}
	return mount.Mount{
		Type: mount.Type(m.Type.String()), Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly,
		BindOptions: unlessZero(bind), VolumeOptions: unlessZero(volume), TmpfsOptions: unlessZero(tmpfs),
	}
}

// DriverOptions returns the options of a volume as Docker's driver local has them.
func DriverOptions(v model.VolumeOptions) map[string]string {
	options := map[string]string{"type": v.Type, "device": v.Device, "o": v.Options}
	maps.DeleteFunc(options, func(_, text string) bool { return text == "" })
	return options
}

// ModeAttachment returns the network that stands for a TaskSpec.NetworkMode, which Docker's services lack.
func ModeAttachment(mode string) swarm.NetworkAttachmentConfig {
	if mode == model.DriverNone {
		mode = string(model.PredefinedNetworkID(mode))
	}
	return swarm.NetworkAttachmentConfig{Target: mode}
}
