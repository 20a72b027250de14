package dockerview

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	dcontainer "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/docker/dockerspec"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// taskTemplate returns a task's spec as services and tasks show it.
func taskTemplate(t swarmnet.TaskSpec, networks []swarmnet.NetworkAttachment) Object {
	program, args := splitCommand(t)
	d := dockerspec.ToDocker(swarmnet.ServiceSpec{Task: t, Networks: networks}).TaskTemplate
	const same = `Command ReadOnly Env Dir User Hostname Labels StopSignal Sysctls Groups CapabilityAdd CapabilityDrop
		TTY OpenStdin OomScoreAdj Hosts DNSConfig`
	return pick(d, "RestartPolicy Placement ForceUpdate", Object{
		"ContainerSpec": pick(d.ContainerSpec, same, Object{
			"Image": program, "Args": args, "Init": container(t).Init, "StopGracePeriod": int64(t.StopGracePeriod),
			"Healthcheck": healthcheck(t), "Mounts": mounts(t, d.ContainerSpec.Mounts), "Ulimits": t.Ulimits,
			"Secrets": secretRefs(t.Secrets, swarmnet.KindSecret),
			"Configs": secretRefs(t.Secrets, swarmnet.KindConfig),
			"Privileges": pick(d.ContainerSpec.Privileges, "Seccomp AppArmor",
				Object{"NoNewPrivileges": t.Privileges.NoNewPrivileges}),
		}),
		"Networks": ordered.Map(d.Networks, func(n swarm.NetworkAttachmentConfig) Object {
			return pick(n, "Target Aliases DriverOpts", Object{})
		}),
		"Resources": t.Resources, "LogDriver": pick(d.LogDriver, "Options", Object{"Name": "json-file"}),
	})
}

// mounts returns the mounts of a task as they were asked for, given Docker's form of them.
func mounts(t swarmnet.TaskSpec, docker []mount.Mount) []Object {
	out := make([]Object, len(docker))
	for i, d := range docker {
		out[i] = pick(d, "Type Source Target ReadOnly", Object{"Tmpfs": t.Mounts[i].Tmpfs})
		if d.BindOptions != nil {
			out[i]["BindOptions"] = pick(d.BindOptions, "Propagation CreateMountpoint", Object{})
		}
		if d.VolumeOptions != nil || t.Mounts[i].Volume != nil {
			v := cmp.Or(d.VolumeOptions, &mount.VolumeOptions{})
			driver := pick(v.DriverConfig, "Options", Object{"Name": "local"})
			out[i]["VolumeOptions"] = pick(v, "NoCopy Subpath Labels", Object{"DriverConfig": driver})
		}
	}
	return out
}

// DriverOptions returns the options of a volume as Docker's driver local has them.
func DriverOptions(v swarmnet.VolumeOptions) map[string]string { return dockerspec.DriverOptions(v) }

// settings returns the part of a sandbox's spec that Docker takes to be independent of the host, and the other part.
func settings(s swarmnet.Sandbox, networks Networks) (config, host Object) {
	t := s.Spec.Task
	c, h := dockerspec.SandboxToDocker(s.Spec, dcontainer.Config{})
	exposed := Object{}
	for target := range c.ExposedPorts {
		exposed[target.String()] = Object{}
	}
	if s.Spec.Mode == swarmnet.ModeNetworks || s.Spec.Mode == swarmnet.ModeNone {
		c.Hostname = cmp.Or(c.Hostname, swarmnet.ShortID(s.ID))
	}
	config = pick(c, "Image Cmd Env WorkingDir User Hostname Labels Tty OpenStdin StopSignal", Object{
		"Entrypoint": container(t).Entrypoint, "ExposedPorts": exposed, "Healthcheck": healthcheck(t),
		"StopTimeout": int64(cmp.Or(t.StopGracePeriod, swarmnet.DefaultStopGracePeriod) / time.Second),
	})
	const same = "AutoRemove ExtraHosts CapAdd CapDrop Sysctls OomScoreAdj ReadonlyRootfs GroupAdd ShmSize LogConfig"
	host = pick(h, same, Object{
		"Dns": h.DNS, "DnsSearch": h.DNSSearch, "DnsOptions": h.DNSOptions, "NanoCpus": h.NanoCPUs,
		"NetworkMode": networks.name(swarmnet.NetworkID(h.NetworkMode)), "PortBindings": bindings(s.Spec.Ports),
		"RestartPolicy": pick(h.RestartPolicy, "Name", Object{"MaximumRetryCount": t.Restart.MaxAttempts}),
		"Ulimits":       t.Ulimits, "SecurityOpt": securityOptions(t), "Tmpfs": tmpfs(t.Mounts),
		"Init": container(t).Init, "Mounts": mounts(t, h.Mounts),
		"Privileged": h.Privileged, "PidMode": string(h.PidMode), "IpcMode": string(h.IpcMode),
	})
	return config, pick(h.Resources, "Memory PidsLimit Devices DeviceRequests", host)
}

// securityOptions returns the values of --security-opt.
func securityOptions(t swarmnet.TaskSpec) []string {
	options := t.HostAccess().SecurityOptions()
	if on := t.Privileges.NoNewPrivileges; on != nil {
		options = append(options, fmt.Sprint("no-new-privileges=", *on))
	}
	return options
}

// tmpfs returns the options of each tmpfs by its path, as --tmpfs takes them.
func tmpfs(mounts []swarmnet.Mount) map[string]string {
	out := map[string]string{}
	for _, m := range mounts {
		if m.Type != swarmnet.MountTmpfs {
			continue
		}
		var options []string
		add := func(set bool, option string) {
			if set {
				options = append(options, option)
			}
		}
		o := m.Tmpfs
		add(m.ReadOnly, "ro")
		add(o.Exec, "exec")
		add(o.SizeBytes != 0, fmt.Sprint("size=", o.SizeBytes))
		add(o.Mode != 0, fmt.Sprintf("mode=%o", o.Mode))
		add(o.UID != 0, fmt.Sprint("uid=", o.UID))
		add(o.GID != 0, fmt.Sprint("gid=", o.GID))
		out[m.Target] = strings.Join(options, ",")
	}
	return out
}

// Image returns the image of a task, or else its program.
func Image(t swarmnet.TaskSpec) string {
	program, _ := splitCommand(t)
	return program
}

// container returns the settings of a container. A program of the host has those that come closest.
func container(t swarmnet.TaskSpec) swarmnet.Container {
	if t.Container == nil {
		return swarmnet.Container{Args: t.Command, Init: true}
	}
	return *t.Container
}

func splitCommand(t swarmnet.TaskSpec) (program string, args []string) {
	if c := t.Container; c != nil {
		return c.Image, c.Args
	}
	if len(t.Command) == 0 {
		return "", nil
	}
	return t.Command[0], t.Command[1:]
}

// healthcheck returns a task's own check, or its changes to that of the image.
func healthcheck(t swarmnet.TaskSpec) any {
	const timing = "Interval Timeout Retries StartPeriod StartInterval"
	switch c := container(t).Check; {
	case t.Health != nil:
	case c.Off:
		return Object{"Test": []string{"NONE"}}
	case c == swarmnet.ImageCheck{}:
		return nil
	default:
		return pick(c, timing, Object{"Test": nil})
	}
	h := t.Health.WithDefaults()
	test := append([]string{"CMD"}, h.Command...)
	if h.TCPPort != 0 {
		test = []string{"TCP", fmt.Sprint(h.TCPPort)}
	}
	if h.HTTPPath != "" {
		test = []string{"HTTP", fmt.Sprint(h.TCPPort, h.HTTPPath)}
	}
	return pick(h, timing, Object{"Test": test})
}
