package ops

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ListedSandbox is a sandbox with the names of its networks.
type ListedSandbox struct {
	Sandbox
	Networks []string
}

// SandboxFacts gives the filters of sandboxes the other objects that they need.
type SandboxFacts struct {
	Images func() (SandboxImages, error)
	Node   func() string // its id
	Find   func(ref string) (Sandbox, error)
	// AnyTag makes an ancestor without a tag mean every tag. Otherwise it means latest, as in Docker.
	AnyTag bool

	imagesErr error // set if the labels of an image were needed, and could not be read
}

// SandboxFacts returns facts that are read when a filter first needs them.
func (c Client) SandboxFacts(ctx context.Context) SandboxFacts {
	return SandboxFacts{
		Images: sync.OnceValues(func() (SandboxImages, error) {
			conn, err := c.nodeConn(ctx)
			if err != nil {
				return SandboxImages{}, err
			}
			list, err := pb.NewImagesClient(conn).ListImages(ctx, &pb.ListImagesRequest{Containers: true})
			return SandboxImagesOf(list), err
		}),
		Node: sync.OnceValue(func() string {
			id, _ := c.ResolveSelf(ctx, "self") // the daemon has just listed its containers
			return id
		}),
		Find: func(ref string) (Sandbox, error) {
			s, _, err := c.Sandbox(ctx, ref)
			return s, err
		},
	}
}

// SelectsStopped reports whether filters ask for a state. A list then also has the stopped sandboxes.
func SelectsStopped(args filter.Args) bool { return args.Has("status", "exited") }

// Filters returns the filters of sandboxes. The facts may be set until the filters are compiled.
func (f *SandboxFacts) Filters() filter.Table[ListedSandbox] {
	type listed = ListedSandbox
	created := func(s listed) time.Time { return s.Meta.CreatedAt }
	creationOf := func(ref string) (time.Time, error) {
		s, err := f.Find(ref)
		return s.Meta.CreatedAt, err
	}
	return filter.Table[listed]{
		"id": filter.Prefix(func(s listed) model.TaskID { return s.ID }),
		// Docker's names begin with a slash.
		"name":   filter.Pattern(func(s listed) []string { return []string{s.Spec.Name, "/" + s.Spec.Name} }),
		"label":  filter.LabelBy(func(s listed, name string) (string, bool) { return f.label(s.Sandbox, name) }),
		"status": filter.OneOf(strings.Fields("created running restarting exited paused removing dead"), listed.status),
		"health": filter.OneOf(strings.Fields("none starting healthy unhealthy"),
			func(s listed) string { return s.Status.Health.String() }),
		"exited": filter.Parsed(parseExitStatus,
			func(s listed, code int) bool { return s.State == model.SandboxExited && s.Status.ExitCode == code }),
		"is-task":  filter.Truth(func(s listed) bool { return s.Service != "" }),
		"before":   createdKey(created, time.Time.Before, creationOf),
		"since":    createdKey(created, time.Time.After, creationOf),
		"network":  filter.Text(listed.isOnNetwork),
		"publish":  portKey(func(p model.PortSpec) uint16 { return p.Published }),
		"expose":   portKey(func(p model.PortSpec) uint16 { return p.Target }),
		"volume":   filter.Text(listed.mounts),
		"ancestor": filter.Text(f.hasAncestor),
	}
}

func (s ListedSandbox) status() string {
	if s.Paused {
		return "paused"
	}
	return s.State.String()
}

func parseExitStatus(value string) (int, error) {
	code, err := strconv.ParseUint(value, 10, 8)
	if err != nil {
		return 0, filter.Invalid("expected an exit status from 0 to 255")
	}
	return int(code), nil
}

func (s ListedSandbox) isOnNetwork(ref string) bool {
	return slices.Contains(s.Networks, ref) ||
		slices.ContainsFunc(s.Endpoints, func(e model.Endpoint) bool { return refs.MeansID(ref, e.Network) })
}

func (s ListedSandbox) mounts(name string) bool {
	return name != "" &&
		slices.ContainsFunc(s.Spec.Task.Mounts, func(m model.Mount) bool { return name == m.Source || name == m.Target })
}

// portKey returns a key whose values are PORT[-PORT][/PROTOCOL].
func portKey(number func(model.PortSpec) uint16) filter.Key[ListedSandbox] {
	return filter.Key[ListedSandbox]{Parse: func(value string) (filter.Test[ListedSandbox], error) {
		numbers, name, _ := strings.Cut(value, "/")
		first, last, _ := strings.Cut(numbers, "-")
		from, fromErr := strconv.ParseUint(first, 10, 16)
		to, toErr := strconv.ParseUint(cmp.Or(last, first), 10, 16)
		protocol, protocolErr := model.ParseProtocol(cmp.Or(name, "tcp"))
		if cmp.Or(fromErr, toErr, protocolErr) != nil || from > to {
			return nil, filter.Invalid("expected a port or a range, such as 80, 53/udp or 8000-8080/tcp")
		}
		matches := func(p model.PortSpec) bool {
			return uint16(from) <= number(p) && number(p) <= uint16(to) && p.Protocol == protocol
		}
		return func(s ListedSandbox) bool { return slices.ContainsFunc(s.Ports, matches) }, nil
	}}
}

// hasAncestor reports whether a sandbox runs an image, given by its name or id, or a program by its path or file name.
func (f *SandboxFacts) hasAncestor(s ListedSandbox, ref string) bool {
	t := s.Spec.Task
	has, err := model.ParseImage(t.Image())
	if err != nil {
		return len(t.Command) > 0 && (t.Command[0] == ref || path.Base(t.Command[0]) == ref)
	}
	want, err := model.ParseImage(ref)
	if err == nil && (want.Key() == has.Key() || want.String() == has.Short()) || f.AnyTag && ref == has.Repository() {
		return true
	}
	mayBeID := strings.Trim(strings.TrimPrefix(ref, "sha256:"), "0123456789abcdef") == ""
	return mayBeID && BeginsDigest(f.image(s.Sandbox).GetDigest(), ref)
}

func (f *SandboxFacts) image(s Sandbox) NodeImage {
	images, err := f.Images()
	f.imagesErr = err
	return images.Of(s)
}

// label looks a label up. As in Docker, a container also has those of its image, and a task those of Swarm.
func (f *SandboxFacts) label(s Sandbox, name string) (value string, has bool) {
	if s.Service != "" && strings.HasPrefix(name, swarmLabelPrefix) {
		value, has = SwarmLabels(s, f.Node())[name]
	}
	if !has {
		value, has = s.Spec.Task.Labels[name]
	}
	if !has && s.Spec.Task.Container != nil {
		value, has = f.image(s).GetConfig().GetLabels()[name]
	}
	return value, has
}

const swarmLabelPrefix = "com.docker.swarm."

// SwarmLabels returns the labels that Docker gives to the container of a task. node is the id of its node.
func SwarmLabels(s Sandbox, node string) map[string]string {
	const prefix = swarmLabelPrefix
	return map[string]string{
		prefix + "node.id": node, prefix + "service.id": string(s.ServiceID), prefix + "service.name": s.Service,
		prefix + "task": "", prefix + "task.id": string(s.ID), prefix + "task.name": s.Spec.Name,
	}
}
