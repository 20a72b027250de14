package dockerview

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
)

// taskTemplate returns a task's spec as services and tasks show it.
func taskTemplate(t swarmnet.TaskSpec, networks []swarmnet.NetworkAttachment) Object {
	program, args := splitCommand(t)
	r := t.Restart
	c := container(t)
	return Object{
		"ContainerSpec": Object{
			"Command": c.Entrypoint, "ReadOnly": c.ReadOnly, "Init": c.Init,
			"Image": program, "Args": args, "Env": t.Env, "Dir": t.Dir, "User": t.User, "Hostname": t.Hostname,
			"Labels": t.Labels, "StopSignal": t.StopSignal, "StopGracePeriod": int64(t.StopGracePeriod),
			"Healthcheck": healthcheck(t), "Mounts": each(t.Mounts, mount), "Sysctls": t.Sysctls, "Ulimits": t.Ulimits,
			"Groups":        c.Groups,
			"CapabilityAdd": t.Privileges.CapAdd, "CapabilityDrop": t.Privileges.CapDrop,
			"Secrets": secretRefs(t.Secrets, swarmnet.KindSecret),
			"Configs": secretRefs(t.Secrets, swarmnet.KindConfig),
			"TTY":     t.TTY, "OpenStdin": t.Stdin, "OomScoreAdj": t.OOMScoreAdj,
			"Privileges": Object{"NoNewPrivileges": t.Privileges.NoNewPrivileges},
			"Hosts":      each(t.Hosts, func(h swarmnet.HostEntry) string { return h.Addr.String() + " " + h.Name }),
			"DNSConfig":  Object{"Nameservers": t.DNS.Servers, "Search": t.DNS.Search, "Options": t.DNS.Options},
		},
		"RestartPolicy": Object{
			"Condition": r.Condition, "Delay": int64(r.Delay), "MaxAttempts": r.MaxAttempts, "Window": int64(r.Window),
		},
		"Placement": Object{
			"Constraints": t.Placement.Constraints, "MaxReplicas": t.Placement.MaxPerNode,
			"Platforms": each(t.Placement.Platforms, func(platform string) Object {
				system, architecture, _ := strings.Cut(platform, "/")
				return Object{"OS": system, "Architecture": architecture}
			}),
			"Preferences": each(t.Placement.Spread, func(key string) Object {
				return Object{"Spread": Object{"SpreadDescriptor": key}}
			}),
		},
		"Networks": each(networks, func(n swarmnet.NetworkAttachment) Object {
			return Object{"Target": n.Network, "Aliases": n.Aliases}
		}),
		"Resources": t.Resources, "ForceUpdate": t.ForceUpdate,
		"LogDriver": Object{"Name": "json-file", "Options": logOptions(c.Log)},
	}
}

// mount returns a mount as it was asked for.
func mount(m swarmnet.Mount) Object {
	o := Object{"Type": m.Type, "Source": m.Source, "Target": m.Target, "ReadOnly": m.ReadOnly, "Tmpfs": m.Tmpfs}
	if m.Propagation != "" || m.CreateSource {
		o["BindOptions"] = Object{"Propagation": m.Propagation, "CreateMountpoint": m.CreateSource}
	}
	if m.NoCopy || m.Subpath != "" || m.Volume != nil {
		v := *cmp.Or(m.Volume, &swarmnet.VolumeOptions{})
		o["VolumeOptions"] = Object{
			"NoCopy": m.NoCopy, "Subpath": m.Subpath, "Labels": v.Labels,
			"DriverConfig": Object{"Name": "local", "Options": DriverOptions(v)},
		}
	}
	return o
}

// DriverOptions returns the options of a volume as Docker's driver local has them.
func DriverOptions(v swarmnet.VolumeOptions) map[string]string {
	all := map[string]string{"type": v.Type, "device": v.Device, "o": v.Options}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return all
}

func logOptions(l swarmnet.LogLimits) map[string]string {
	all := map[string]string{"max-size": fmt.Sprint(l.MaxSizeBytes), "max-file": fmt.Sprint(l.MaxFiles)}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "0" })
	return all
}

// config returns the part of a sandbox's spec that Docker takes to be independent of the host.
func config(s swarmnet.Sandbox) Object {
	t := s.Spec.Task
	exposed := Object{}
	for target := range bindings(s.Spec.Ports) {
		exposed[target] = Object{}
	}
	hostname := t.Hostname
	if s.Spec.Mode == swarmnet.ModeNetworks || s.Spec.Mode == swarmnet.ModeNone {
		hostname = cmp.Or(hostname, swarmnet.ShortID(s.ID))
	}
	return Object{
		"Image": Image(t), "Cmd": container(t).Args, "Entrypoint": container(t).Entrypoint,
		"Env": t.Env, "WorkingDir": t.Dir, "User": t.User, "Hostname": hostname,
		"Labels": t.Labels, "Tty": t.TTY, "OpenStdin": t.Stdin, "ExposedPorts": exposed,
		"Healthcheck": healthcheck(t), "StopSignal": t.StopSignal,
		"StopTimeout": int64(cmp.Or(t.StopGracePeriod, swarmnet.DefaultStopGracePeriod) / time.Second),
	}
}

// hostConfig returns the other part of a sandbox's spec.
func hostConfig(s swarmnet.SandboxSpec, networks Networks) Object {
	mode := s.Mode.String()
	switch {
	case s.Mode == swarmnet.ModeShared:
		mode += ":" + string(s.SharedWith)
	case len(s.Networks) > 0:
		mode = networks.name(s.Networks[0].Network)
	case s.Mode == swarmnet.ModeNetworks:
		mode = "default"
	}
	t := s.Task
	restart := "no"
	switch {
	case s.StartWithDaemon:
		restart = "always"
	case t.Restart.Condition == swarmnet.RestartAny:
		restart = "unless-stopped"
	case t.Restart.Condition == swarmnet.RestartOnFailure:
		restart = "on-failure"
	}
	limits, c := t.Resources.Limits, container(t)
	return Object{
		"NetworkMode": mode, "PortBindings": bindings(s.Ports), "AutoRemove": s.AutoRemove,
		"RestartPolicy": Object{"Name": restart, "MaximumRetryCount": t.Restart.MaxAttempts},
		"Dns":           t.DNS.Servers, "DnsSearch": t.DNS.Search, "DnsOptions": t.DNS.Options,
		"ExtraHosts": each(t.Hosts, func(h swarmnet.HostEntry) string { return h.Name + ":" + h.Addr.String() }),
		"Memory":     limits.MemoryBytes, "NanoCpus": limits.NanoCPUs, "PidsLimit": limits.Pids,
		"CapAdd": t.Privileges.CapAdd, "CapDrop": t.Privileges.CapDrop, "Sysctls": t.Sysctls, "Ulimits": t.Ulimits,
		"OomScoreAdj": t.OOMScoreAdj, "SecurityOpt": securityOptions(t.Privileges), "Tmpfs": tmpfs(t.Mounts),
		"ReadonlyRootfs": c.ReadOnly, "Init": c.Init, "GroupAdd": c.Groups, "ShmSize": cmp.Or(c.ShmSizeBytes, 64<<20),
		"LogConfig": Object{"Type": "json-file", "Config": logOptions(c.Log)}, "Mounts": each(t.Mounts, mount),
		"Devices": each(c.Devices, func(d swarmnet.Device) Object {
			return Object{"PathOnHost": d.Source, "PathInContainer": d.Target, "CgroupPermissions": d.Access}
		}),
	}
}

// securityOptions returns the values of --security-opt.
func securityOptions(p swarmnet.Privileges) []string {
	if p.NoNewPrivileges == nil {
		return nil
	}
	return []string{fmt.Sprint("no-new-privileges=", *p.NoNewPrivileges)}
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
	switch c := container(t).Check; {
	case t.Health != nil:
	case c.Off:
		return Object{"Test": []string{"NONE"}}
	case c == swarmnet.ImageCheck{}:
		return nil
	default:
		return Object{
			"Test": nil, "Interval": int64(c.Interval), "Timeout": int64(c.Timeout), "Retries": c.Retries,
			"StartPeriod": int64(c.StartPeriod), "StartInterval": int64(c.StartInterval),
		}
	}
	h := t.Health.WithDefaults()
	test := append([]string{"CMD"}, h.Command...)
	if h.TCPPort != 0 {
		test = []string{"TCP", fmt.Sprint(h.TCPPort)}
	}
	if h.HTTPPath != "" {
		test = []string{"HTTP", fmt.Sprint(h.TCPPort, h.HTTPPath)}
	}
	return Object{
		"Test": test, "Interval": int64(h.Interval), "Timeout": int64(h.Timeout), "Retries": h.Retries,
		"StartPeriod": int64(h.StartPeriod), "StartInterval": int64(h.StartInterval),
	}
}
