package ops

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// These labels mark the sandboxes that are tasks of a service.
const (
	ServiceLabel = "swarmnet.service"
	TaskLabel    = "swarmnet.task"
)

// Sandbox is a sandbox of this node as inspect shows it. Service is set if the sandbox is a service's task.
type Sandbox struct {
	model.Sandbox
	Service string
	// These are set only by `swarmnet inspect`, for backups. See Client.AnonymousVolumes and DataMounts.
	AnonymousVolumes []string
	DataMounts       []model.Mount
	// Message is set by Client.Sandbox. It also has the results of health checks, and the settings in Docker's form.
	Message *pb.Sandbox `inspect:"-" json:"-"`
}

// Active reports whether it runs, or will run again by itself.
func (s Sandbox) Active() bool {
	return s.State == model.SandboxRunning || s.State == model.SandboxRestarting
}

// SandboxFrom converts a sandbox. That of a task gets the labels of its service and task.
func SandboxFrom(m *pb.Sandbox) (Sandbox, error) {
	s, err := wire.SandboxFromProto(m)
	s.Spec.DockerForm = "" // it is not for users
	info := Sandbox{Sandbox: s, Service: m.GetService()}
	if info.Service != "" {
		labels := map[string]string{ServiceLabel: info.Service, TaskLabel: string(s.ID)}
		maps.Copy(labels, s.Spec.Task.Labels)
		info.Spec.Task.Labels = labels
	}
	return info, err
}

// DataMounts returns the volumes of a task, and its binds that are no part of the node's system.
func DataMounts(t model.TaskSpec) []model.Mount {
	return slices.DeleteFunc(slices.Clone(t.Mounts), func(m model.Mount) bool {
		return m.Source == "" || m.Type == model.MountBind && binds.OfSystem(m.Source)
	})
}

// Sandboxes returns all sandboxes of this node, including stopped ones, the newest first.
func (c Client) Sandboxes(ctx context.Context) ([]Sandbox, error) {
	local, err := c.Local(ctx)
	if err != nil {
		return nil, err
	}
	return listSandboxes(ctx, local, false)
}

func listSandboxes(ctx context.Context, local pb.LocalClient, endedTasks bool) ([]Sandbox, error) {
	r, err := local.ListSandboxes(ctx, &pb.ListSandboxesRequest{All: true, EndedTasks: endedTasks})
	if err != nil {
		return nil, err
	}
	out := make([]Sandbox, len(r.GetSandboxes()))
	for i, m := range r.GetSandboxes() {
		if out[i], err = SandboxFrom(m); err != nil {
			return nil, err
		}
	}
	ordered.SortBy(out, func(s Sandbox) string { return string(s.ID) })
	newestFirst(out)
	return out, nil
}

// Sandbox returns a sandbox of this node, and the client that it was read with.
func (c Client) Sandbox(ctx context.Context, ref string) (Sandbox, pb.LocalClient, error) {
	local, err := c.Local(ctx)
	if err != nil {
		return Sandbox{}, nil, err
	}
	m, err := local.GetSandbox(ctx, &pb.ObjectRef{Ref: ref})
	if err != nil {
		return Sandbox{}, nil, err
	}
	s, err := SandboxFrom(m)
	s.Message = m
	return s, local, err
}

func newestFirst(s []Sandbox) {
	slices.SortStableFunc(s, func(a, b Sandbox) int { return b.Meta.CreatedAt.Compare(a.Meta.CreatedAt) })
}

// CreateSandbox creates a sandbox, and starts it on request.
func CreateSandbox(ctx context.Context, local pb.LocalClient, spec model.SandboxSpec, start bool,
) (s Sandbox, warnings []string, err error) {
	m, err := local.CreateSandbox(ctx, &pb.CreateSandboxRequest{Spec: wire.SandboxSpecToProto(spec), Start: start})
	if err != nil {
		return Sandbox{}, nil, err
	}
	s, err = SandboxFrom(m)
	return s, m.GetWarnings(), err
}

// RemoveSandbox removes a sandbox with its anonymous volumes by force, even if ctx has ended.
func RemoveSandbox(ctx context.Context, local pb.LocalClient, id model.TaskID) error {
	req := &pb.RemoveSandboxRequest{Ref: string(id), Force: true, Volumes: true}
	_, err := local.RemoveSandbox(context.WithoutCancel(ctx), req)
	return err
}

// BoundPorts returns the ports that a running sandbox publishes on this node only, once for each host address. Without
// a requested address, these are the wildcard addresses of the IP families that the sandbox has.
func BoundPorts(s model.Sandbox) (out []model.PortSpec) {
	var four, six bool
	for _, e := range s.Endpoints {
		four = four || e.DefaultRoute && e.Addr(false).IsValid()
		six = six || e.DefaultRoute && e.Addr(true).IsValid()
	}
	for _, p := range s.Ports {
		if s.State != model.SandboxRunning || p.Mode != model.PublishHost || p.Published == 0 {
			continue
		}
		p.PublishedTo = 0
		if p.HostRange().IsValid() || p.IsOneFamily() {
			out = append(out, p)
			continue
		}
		p.HostIP = netip.IPv4Unspecified()
		if four || !six {
			out = append(out, p)
		}
		p.HostIP = netip.IPv6Unspecified()
		if six {
			out = append(out, p)
		}
	}
	return out
}
