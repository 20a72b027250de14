package ops

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/model"
)

// SandboxFilterKeys returns the keys that SandboxFilters.Match knows.
func SandboxFilterKeys() []string {
	return strings.Fields("ancestor before exited expose health id is-task name network publish since status volume")
}

// SandboxFilters has the parsed values of the filters of ps, by their text.
type SandboxFilters struct {
	Names   map[string]*regexp.Regexp
	Created map[string]time.Time // of the sandboxes that since and before name
}

// Match reports whether a sandbox, with the names of its networks, matches the filter key=v.
func (f SandboxFilters) Match(s Sandbox, networks []string, key, v string) bool {
	switch t := s.Spec.Task; key {
	case "id":
		return strings.HasPrefix(string(s.ID), v)
	case "name": // Docker's names begin with a slash
		return f.Names[v].MatchString(s.Spec.Name) || f.Names[v].MatchString("/"+s.Spec.Name)
	case "status":
		if s.Paused {
			return v == "paused"
		}
		return s.State.String() == v
	case "health":
		return s.Status.Health.String() == v
	case "exited":
		return s.State == model.SandboxExited && strconv.Itoa(s.Status.ExitCode) == v
	case "is-task":
		return (s.Service != "") == (v == "true")
	case "since":
		return s.Meta.CreatedAt.After(f.Created[v])
	case "before":
		return s.Meta.CreatedAt.Before(f.Created[v])
	case "network":
		return slices.Contains(networks, v) || slices.ContainsFunc(s.Endpoints, func(e model.Endpoint) bool {
			return refs.MeansID(v, e.Network)
		})
	case "publish", "expose":
		numbers, proto, _ := strings.Cut(v, "/")
		first, last, _ := strings.Cut(numbers, "-")
		from, err := strconv.Atoi(first)
		to, _ := strconv.Atoi(cmp.Or(last, first))
		return err == nil && slices.ContainsFunc(s.Ports, func(p model.PortSpec) bool {
			if key == "expose" {
				p.Published = p.Target
			}
			return from <= int(p.Published) && int(p.Published) <= to && p.Protocol.String() == cmp.Or(proto, "tcp")
		})
	case "volume":
		return v != "" && slices.ContainsFunc(t.Mounts, func(m model.Mount) bool {
			return v == m.Source || v == m.Target
		})
	case "ancestor":
		if has, err := model.ParseImage(t.Image()); err == nil {
			want, err := model.ParseImage(v) // without a tag, it means latest
			return err == nil && (want.Key() == has.Key() || want.String() == has.Short())
		}
		return len(t.Command) > 0 && (t.Command[0] == v || path.Base(t.Command[0]) == v)
	}
	return false
}

// SwarmLabels returns the labels that Docker gives to the container of a task. node is the id of its node.
func SwarmLabels(s Sandbox, node string) map[string]string {
	const prefix = "com.docker.swarm."
	return map[string]string{
		prefix + "node.id": node, prefix + "service.id": string(s.ServiceID), prefix + "service.name": s.Service,
		prefix + "task": "", prefix + "task.id": string(s.ID), prefix + "task.name": s.Spec.Name,
	}
}
