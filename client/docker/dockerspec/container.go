package dockerspec

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

const inContainer = "TaskTemplate.ContainerSpec."

// checkTime is Docker's default for the interval and the timeout of a health check.
const checkTime = 30 * time.Second

func (r *reader) container(t *model.TaskSpec, d swarm.ContainerSpec, log swarm.Driver) {
	c := model.Container{
		Entrypoint: texts(d.Command), Args: texts(d.Args), ReadOnly: d.ReadOnly, Init: value(d.Init),
		Groups: texts(d.Groups), Log: r.log(log), NoLog: log.Name == noLogDriver,
		HostAccess: r.profiles(value(d.Privileges)),
	}
	t.Health, c.Check = r.health(value(d.Healthcheck))
	switch {
	case d.Image != "":
		ref, err := model.ParseImage(d.Image)
		r.check(inContainer+"Image", err)
		c.Image, t.Container = ref.String(), &c
	case r.onHost:
		t.Command = texts(slices.Concat(d.Command, d.Args))
	default:
		r.refuse(inContainer+"Image", "a service needs an image")
	}
	// For Docker, a name without a value is a variable that is not set.
	t.Env = texts(slices.DeleteFunc(texts(d.Env), func(e string) bool { return !strings.Contains(e, "=") }))
	c.UnsetEnv = unsetNames(d.Env)
	t.Labels, t.Hostname, t.Dir, t.User = labels(d.Labels), d.Hostname, d.Dir, d.User
	t.TTY, t.Stdin, t.Sysctls, t.OOMScoreAdj = d.TTY, d.OpenStdin, labels(d.Sysctls), int(d.OomScoreAdj)
	var err error
	if t.StopSignal, err = parse.Signal("stop-signal", d.StopSignal); err != nil {
		r.refuse(inContainer+"StopSignal", "%q is not a signal", d.StopSignal)
	}
	if d.StopGracePeriod != nil {
		t.StopGracePeriod = parse.Grace(*d.StopGracePeriod)
	}
	dns := value(d.DNSConfig)
	t.DNS = model.DNSConfig{Servers: texts(dns.Nameservers), Search: texts(dns.Search), Options: texts(dns.Options)}
	t.Hosts = texts(slices.Concat(eachAt(inContainer+"Hosts", d.Hosts, r.hosts)...))
	t.Ulimits = each(d.Ulimits, func(p *container.Ulimit) model.Ulimit {
		u := value(p)
		return model.Ulimit{Name: u.Name, Soft: u.Soft, Hard: u.Hard}
	})
	t.Privileges = r.privileges(d)
	t.Mounts = eachAt(inContainer+"Mounts", d.Mounts, func(field string, m mount.Mount) model.Mount {
		return r.storage(field, r.mount(field, m))
	})
	t.Secrets = append(eachAt(inContainer+"Secrets", d.Secrets, r.secret),
		eachAt(inContainer+"Configs", d.Configs, r.config)...)
	r.lacks(!d.Isolation.IsDefault(), inContainer+"Isolation", "isolation but the default: remove it")
}

// unsetNames returns the names in an environment that have no value anywhere in it.
func unsetNames(env []string) (names []string) {
	set := map[string]bool{"": true}
	for _, e := range env {
		name, _, hasValue := strings.Cut(e, "=")
		set[name] = set[name] || hasValue
	}
	return texts(slices.DeleteFunc(sortedKeys(set), func(name string) bool { return set[name] }))
}

// ifUnset returns v if given is zero, and otherwise zero.
func ifUnset[T comparable](given, v T) (zero T) {
	if given == zero {
		return v
	}
	return zero
}

// hosts reads a line of a hosts file: ADDRESS NAME….
func (r *reader) hosts(field, line string) []model.HostEntry {
	words := strings.Fields(line)
	if len(words) < 2 {
		r.refuse(field, "extra host %q needs an address and a name", line)
		return nil
	}
	return each(words[1:], func(name string) model.HostEntry {
		h, err := parse.Host("host", "name="+words[0])
		if err != nil {
			r.refuse(field, "extra host %s: %q is not an IP address", name, words[0])
		}
		h.Name = name
		return h
	})
}

func (r *reader) privileges(d swarm.ContainerSpec) (p model.Privileges) {
	const field = inContainer + "Privileges."
	given := value(d.Privileges)
	r.lacks(value(given.CredentialSpec) != swarm.CredentialSpec{}, field+"CredentialSpec", "credential specs")
	context := value(given.SELinuxContext)
	context.Disable = false // no container gets a label
	r.lacks(context != swarm.SELinuxContext{}, field+"SELinuxContext", "SELinux labels")
	p.NoNewPrivileges = unlessZero(given.NoNewPrivileges) // clients send false for "not given"
	capability := func(field, name string) string { return named(r, field, name, parse.Capability) }
	p.CapAdd = eachAt(inContainer+"CapabilityAdd", d.CapabilityAdd, capability)
	p.CapDrop = texts(slices.DeleteFunc(eachAt(inContainer+"CapabilityDrop", d.CapabilityDrop, capability),
		func(name string) bool { return slices.Contains(p.CapAdd, name) }))
	return p
}

// health returns a check of the spec's own, or else the changes to the image's.
func (r *reader) health(d container.HealthConfig) (*model.HealthCheck, model.ImageCheck) {
	const field = inContainer + "Healthcheck."
	retries := number[uint32](r, field+"Retries", d.Retries)
	if len(d.Test) == 0 {
		return nil, model.ImageCheck{
			Interval: d.Interval, Timeout: d.Timeout, Retries: retries, StartPeriod: d.StartPeriod,
			StartInterval: d.StartInterval,
		}
	}
	command := texts(d.Test[1:])
	switch kind := d.Test[0]; {
	case kind == "NONE":
		return nil, model.ImageCheck{Off: true}
	case kind != "CMD" && kind != "CMD-SHELL" || len(command) == 0:
		r.refuse(field+"Test", "a health check is NONE, or CMD or CMD-SHELL with a command, not %q", d.Test)
	case kind == "CMD-SHELL":
		command = append([]string{"/bin/sh", "-c"}, command...)
	}
	return &model.HealthCheck{
		Command: command, Interval: cmp.Or(d.Interval, checkTime), Timeout: cmp.Or(d.Timeout, checkTime),
		Retries: cmp.Or(retries, 3), StartPeriod: d.StartPeriod, StartInterval: d.StartInterval,
		Defaults: model.CheckDefaults{
			Interval: ifUnset(d.Interval, checkTime), Timeout: ifUnset(d.Timeout, checkTime),
			Retries: ifUnset(retries, 3),
		},
	}, model.ImageCheck{}
}

const noLogDriver = "none"

func (r *reader) log(d swarm.Driver) (l model.LogLimits) {
	const field = "TaskTemplate.LogDriver."
	if d.Name == noLogDriver {
		return l
	}
	if d.Name != "" && d.Name != "json-file" && d.Name != "local" {
		r.notes = append(r.notes, Note{field + "Name", "log driver " + strconv.Quote(d.Name) +
			" has no effect: the output stays on the node, for `swarmnet service logs`"})
		return l
	}
	for _, key := range sortedKeys(d.Options) {
		var err error
		switch text := d.Options[key]; {
		case key == "max-size" && text != "-1":
			l.MaxSizeBytes, err = parse.Bytes(text)
		case key == "max-file":
			var n uint64
			n, err = strconv.ParseUint(text, 10, 32)
			l.MaxFiles = uint32(n)
		default:
			r.passes(true, field+"Options."+key, "log option "+strconv.Quote(key+"="+text))
		}
		if err != nil {
			r.refuse(field+"Options."+key, "%q is not possible for the log's %s", d.Options[key], key)
		}
	}
	return l
}
