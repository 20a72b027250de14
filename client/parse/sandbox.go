package parse

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Sandbox has the flags and arguments of `run` as text.
type Sandbox struct {
	Name, Hostname, Dir, User         string
	Stdin, TTY                        bool
	Networks, Aliases                 []string
	IP, IP6, MAC                      string
	PublishAll                        bool
	Publish, Expose                   []string
	DNS, DNSSearch, DNSOptions, Hosts []string
	Env, Labels                       []string
	EnvLines, LabelLines              []string // lines of files; Env and Labels take precedence
	HasImage                          bool     // the command is optional
	Restart, StopSignal               string
	StopTimeout                       int // seconds; -1: default
	Command                           []string
}

// Spec converts the flags to a spec. lookup returns variables of the caller's environment. The networks, and the
// sandbox with a shared stack, are not resolved yet.
func (in Sandbox) Spec(lookup func(string) (string, bool)) (model.SandboxSpec, error) {
	out := model.SandboxSpec{Name: in.Name, Task: model.TaskSpec{
		Command: in.Command, Hostname: in.Hostname, Dir: in.Dir, Stdin: in.Stdin, TTY: in.TTY,
		DNS: model.DNSConfig{Search: in.DNSSearch, Options: in.DNSOptions},
	}}
	if !in.HasImage && (len(in.Command) == 0 || in.Command[0] == "") {
		return out, errors.New("the command is missing: give it last, after -- if it begins with a dash")
	}
	steps := []func() error{
		func() error { return in.attach(&out) },
		func() (err error) { out.Ports, err = HostPorts(in.Publish); return err },
		func() error { return in.publishExposed(&out) },
		func() (err error) { out.Task.DNS.Servers, err = Addrs("dns", in.DNS); return err },
		func() (err error) {
			out.Task.Env, err = Env(append(slices.Clip(in.EnvLines), in.Env...), lookup)
			return err
		},
		func() (err error) { out.Task.Labels, err = in.labels(); return err },
		func() (err error) { out.Task.User, err = User(in.User); return err },
		func() (err error) { out.Task.Hosts, err = ExtraHosts(in.Hosts); return err },
		func() (err error) { out.Task.Restart, out.StartWithDaemon, err = Restart(in.Restart); return err },
		func() (err error) { out.Task.StopSignal, err = Signal("stop-signal", in.StopSignal); return err },
		func() (err error) { out.Task.StopGracePeriod, err = stopTimeout(in.StopTimeout); return err },
		func() error { return in.exclusions(out.Mode) },
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return model.SandboxSpec{}, err
		}
	}
	return out, nil
}

// labels merges the labels of files and flags. Later values take precedence.
func (in Sandbox) labels() (map[string]string, error) {
	out, err := Labels("label", in.Labels)
	for _, line := range in.LabelLines {
		k, v, _ := strings.Cut(line, "=")
		if strings.TrimSpace(k) == "" {
			return nil, fmt.Errorf("--label-file: %q: the key is missing: expected KEY=VALUE", line)
		}
		if out == nil {
			out = map[string]string{}
		}
		if _, said := out[k]; !said {
			out[k] = v
		}
	}
	return out, err
}

// exclusions returns an error for flags that have no effect because the sandbox has no network stack of its own.
func (in Sandbox) exclusions(mode model.NetworkMode) error {
	type flag struct {
		name  string
		given bool
	}
	flags := []flag{{"ip", in.IP != ""}, {"ip6", in.IP6 != ""}, {"mac-address", in.MAC != ""}, {"network-alias", len(in.Aliases) > 0}}
	why := ""
	switch mode {
	case model.ModeNetworks:
		return nil
	case model.ModeNone:
		why = "it has no endpoint until it is connected somewhere: pass the flag to `swarmnet network connect`"
	case model.ModeHost:
		flags = append(flags, flag{"publish", len(in.Publish) > 0})
		why = "it has the host's stack: what it listens on is the host's port already"
	case model.ModeShared:
		flags = append(flags, flag{"publish", len(in.Publish) > 0}, flag{"dns", len(in.DNS) > 0}, flag{"dns-search", len(in.DNSSearch) > 0},
			flag{"dns-option", len(in.DNSOptions) > 0}, flag{"add-host", len(in.Hosts) > 0}, flag{"hostname", in.Hostname != ""})
		why = "it has the other container's stack: set it when creating that container"
	}
	for _, f := range flags {
		if f.given {
			return fmt.Errorf("--%s cannot be combined with --network %s: %s", f.name, in.Networks[0], why)
		}
	}
	return nil
}

// ExtraHosts parses all --add-host flags, NAME:ADDRESS.
func ExtraHosts(args []string) ([]model.HostEntry, error) {
	var out []model.HostEntry
	for _, s := range args {
		e, err := Host("add-host", s)
		if err != nil {
			return nil, err
		}
		out = append(out, e)
	}
	return out, nil
}

// Restart parses --restart: no, on-failure[:N], always or unless-stopped. withDaemon is true for always: the daemon
// then starts the sandbox at its own start, even if it had been stopped.
func Restart(s string) (policy model.RestartPolicy, withDaemon bool, err error) {
	none := model.RestartPolicy{Condition: model.RestartNone}
	kind, count, counted := strings.Cut(s, ":")
	switch {
	case counted && kind != "on-failure":
	case kind == "", kind == "no":
		return none, false, nil
	case kind == "always", kind == "unless-stopped":
		return model.RestartPolicy{Condition: model.RestartAny}, kind == "always", nil
	case kind == "on-failure":
		p := model.RestartPolicy{Condition: model.RestartOnFailure}
		if counted {
			n, err := number(count)
			if err != nil || n == 0 {
				return none, false, fmt.Errorf("--restart %q: %q is not a number of restarts", s, count)
			}
			p.MaxAttempts = n
		}
		return p, false, nil
	}
	return none, false, fmt.Errorf("--restart %q: expected one of no, on-failure[:N], always, unless-stopped", s)
}

func stopTimeout(seconds int) (time.Duration, error) {
	if seconds == -1 {
		return 10 * time.Second, nil
	}
	d, err := Seconds("stop-timeout", seconds)
	return Grace(d), err
}

// Grace returns the value in a spec for a grace period that a user has given. There, zero means the default, so the
// shortest period stands for none.
func Grace(d time.Duration) time.Duration { return max(d, time.Nanosecond) }

// Seconds parses a number of seconds. It must not be negative.
func Seconds(flag string, seconds int) (time.Duration, error) {
	if seconds < 0 || int64(seconds) > 1<<31 {
		return 0, fmt.Errorf("--%s %d: expected 0 or more seconds", flag, seconds)
	}
	return time.Duration(seconds) * time.Second, nil
}
