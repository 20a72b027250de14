package daemon

import (
	"context"
	"fmt"
	"math"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func sandboxToProto(sb model.Sandbox) *pb.Sandbox {
	sb.Paused = freezerOf(sb).Paused()
	m := wire.SandboxToProto(sb)
	m.Service, m.PublicDockerForm = serviceOfTask(sb), dockerspec.PublicForm(sb.Spec.DockerForm)
	return m
}

func briefSandbox(sb model.Sandbox) *pb.Sandbox {
	return wire.SandboxToProto(model.Sandbox{ID: sb.ID, State: sb.State})
}

// serviceOfTask returns the name of the service whose task a sandbox is. It returns "" for the node's own sandboxes,
// even if they have joined a service.
func serviceOfTask(sb model.Sandbox) string {
	if sb.Spec.Task.Labels[agent.LabelTask] != string(sb.ID) {
		return ""
	}
	return sb.Spec.Task.Labels[agent.LabelService]
}

func (s *localServer) ListSandboxes(ctx context.Context, req *pb.ListSandboxesRequest) (*pb.ListSandboxesResponse, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	var all []model.Sandbox
	for _, sb := range a.Sandboxes() {
		if req.GetAll() || sb.Active() {
			all = append(all, sb.Sandbox)
		}
	}
	tasks, ended := a.TasksWithEnded()
	if req.GetEndedTasks() {
		tasks = append(tasks, ended...)
	}
	all = slices.Grow(all, len(tasks))
	for _, sb := range tasks {
		if req.GetAll() || sb.State == model.SandboxRunning {
			all = append(all, sb)
		}
	}
	return sandboxPage(all, req), nil
}

// sandboxPage returns the page that a request asks for. A token is a position in the order, so it stays valid while
// sandboxes come and go.
func sandboxPage(all []model.Sandbox, req *pb.ListSandboxesRequest) *pb.ListSandboxesResponse {
	type entry struct {
		position string
		sandbox  *model.Sandbox
	}
	entries := make([]entry, len(all))
	for i, sb := range all {
		age := math.MaxInt64 - max(sb.Meta.CreatedAt.UnixNano(), 0)
		entries[i] = entry{fmt.Sprintf("%019d %s %s", age, sb.Spec.Name, sb.ID), &all[i]}
	}
	size := int(req.GetPageSize()) // 0: all sandboxes, unsorted
	if size > 0 {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return e.position < req.GetPageToken() })
		ordered.SortBy(entries, func(e entry) string { return e.position })
	}
	convert := sandboxToProto
	if req.GetBrief() {
		convert = briefSandbox
	}
	page, bytesLeft := &pb.ListSandboxesResponse{}, 2<<20 // a page also ends once it has this many bytes
	for i, e := range entries {
		if size > 0 && (i == size || bytesLeft <= 0) {
			page.NextPageToken = e.position
			break
		}
		m := convert(*e.sandbox)
		page.Sandboxes = append(page.Sandboxes, m)
		bytesLeft -= proto.Size(m)
	}
	return page
}

func (s *localServer) GetSandbox(ctx context.Context, req *pb.ObjectRef) (*pb.Sandbox, error) {
	return s.describeSandbox(ctx, req.GetRef())
}

// describeSandbox returns a sandbox or task as the API shows it, with the results of its health checks.
func (s *localServer) describeSandbox(ctx context.Context, ref string) (*pb.Sandbox, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	sb, err := s.findSandbox(a, ref)
	if err != nil {
		return nil, err
	}
	m := sandboxToProto(sb)
	for _, r := range a.HealthLog(sb.ID) {
		m.HealthLog = append(m.HealthLog, &pb.HealthResult{
			Started: timestamppb.New(r.Started), Finished: timestamppb.New(r.Finished), ExitCode: int32(r.ExitCode),
			Output: r.Output, Failures: r.Failures,
		})
	}
	return m, nil
}

// findSandbox returns one of the node's own sandboxes or a task of a service on this node.
func (s *localServer) findSandbox(a *agent.Agent, ref string) (model.Sandbox, error) {
	own, err := a.Sandbox(ref)
	if err == nil {
		return own.Sandbox, nil
	}
	found := a.FindTasks(ref)
	switch len(found) {
	case 0:
		return model.Sandbox{}, refusalToStatus(err)
	case 1:
		return found[0], nil
	}
	return model.Sandbox{}, status.Errorf(codes.InvalidArgument,
		"%q stands for %d tasks of this node: name one, such as %s", ref, len(found), found[0].Spec.Name)
}

// checkNotServiceTask returns an error if ref is a task of a service, because only the managers control those.
func (s *localServer) checkNotServiceTask(ctx context.Context, ref string) error {
	sb, a, err := s.findServiceTask(ctx, ref)
	if err != nil || a == nil {
		return err
	}
	service := serviceOfTask(sb)
	return status.Errorf(codes.FailedPrecondition, "%s is a task of service %s: command the service instead, as with `swarmnet service scale %s=N`", sb.Spec.Name, service, service)
}

// findServiceTask returns a task of a service on this node, and the agent. The agent is nil if ref is one of the node's
// own sandboxes, and after an error.
func (s *localServer) findServiceTask(ctx context.Context, ref string) (model.Sandbox, *agent.Agent, error) {
	if _, err := s.d.local.Read().Sandbox(ref); err == nil {
		return model.Sandbox{}, nil, nil
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return model.Sandbox{}, nil, err
	}
	sb, err := s.findSandbox(a, ref)
	if err != nil || serviceOfTask(sb) == "" {
		return sb, nil, err
	}
	return sb, a, nil
}
