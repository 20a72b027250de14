package cli

import (
	"cmp"
	"context"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/cli/dockerview"
)

// namePatterns are the regular expressions of name filters, by their text.
type namePatterns map[string]*regexp.Regexp

func parseNamePatterns(filters []string) (out namePatterns, err error) {
	out = namePatterns{}
	for _, f := range filters {
		if v, ok := cutKey(f, "name"); ok {
			if out[v], err = regexp.Compile(v); err != nil {
				return nil, usagef("--filter %q: %v", f, err)
			}
		}
	}
	return out, nil
}

// psFilters has the parsed values of the filters of ps.
type psFilters struct {
	names   namePatterns
	created map[string]time.Time // of the sandboxes that since and before name
	stopped bool                 // a filter for a state includes stopped sandboxes, as in Docker
}

func (f *psFilters) parse(ctx context.Context, a *app, filters []string) (err error) {
	if f.names, err = parseNamePatterns(filters); err != nil {
		return err
	}
	f.created = map[string]time.Time{}
	for _, filter := range filters {
		switch key, v, ok := strings.Cut(filter, "="); {
		case !ok: // parseFilters refuses it
		case key == "status":
			f.stopped = true
		case key == "exited":
			f.stopped = true
			if _, err := strconv.ParseUint(v, 10, 8); err != nil {
				return usagef("--filter %q: an exit status from 0 to 255 is wanted", filter)
			}
		case key == "since", key == "before":
			s, _, err := a.ops().Sandbox(ctx, v)
			if err != nil {
				return err
			}
			f.created[v] = s.Meta.CreatedAt
		}
	}
	return nil
}

// funcs returns the filters by key. They may be called after parse.
func (f *psFilters) funcs() map[string]filterFunc[listed] {
	return map[string]filterFunc[listed]{
		"id":      func(l listed, v string) bool { return strings.HasPrefix(string(l.ID), v) },
		"label":   func(l listed, v string) bool { return hasLabel(l.Spec.Task.Labels, v) },
		"status":  func(l listed, v string) bool { return l.State.String() == v },
		"health":  func(l listed, v string) bool { return l.Status.Health.String() == v },
		"is-task": func(l listed, v string) bool { return (l.Service != "") == (v == "true") },
		"since":   func(l listed, v string) bool { return l.Meta.CreatedAt.After(f.created[v]) },
		"before":  func(l listed, v string) bool { return l.Meta.CreatedAt.Before(f.created[v]) },
		"network": listed.onNetwork,
		"publish": portFilter(func(p swarmnet.PortSpec) uint16 { return p.Published }),
		"expose":  portFilter(func(p swarmnet.PortSpec) uint16 { return p.Target }),
		"name": func(l listed, v string) bool { // Docker's names begin with a slash
			return f.names[v].MatchString(l.Spec.Name) || f.names[v].MatchString("/"+l.Spec.Name)
		},
		"ancestor": func(l listed, v string) bool {
			if has, err := swarmnet.ParseImage(l.Spec.Task.Image()); err == nil {
				return v == has.Repository() || v == has.Short() || v == has.String()
			}
			program := dockerview.Image(l.Spec.Task)
			return program == v || path.Base(program) == v
		},
		"exited": func(l listed, v string) bool {
			return l.State == swarmnet.SandboxExited && strconv.Itoa(l.Status.ExitCode) == v
		},
	}
}

func (l listed) onNetwork(v string) bool {
	return slices.Contains(l.networks, v) || slices.ContainsFunc(l.Endpoints, func(e swarmnet.Endpoint) bool {
		return v != "" && strings.HasPrefix(string(e.Network), v)
	})
}

// portFilter returns a filter that compares PORT[/PROTO] with one side of the published ports.
func portFilter(side func(swarmnet.PortSpec) uint16) filterFunc[listed] {
	return func(l listed, v string) bool {
		number, proto, _ := strings.Cut(v, "/")
		return slices.ContainsFunc(l.Ports, func(p swarmnet.PortSpec) bool {
			return strconv.Itoa(int(side(p))) == number && p.Protocol.String() == cmp.Or(proto, "tcp")
		})
	}
}
