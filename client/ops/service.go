package ops

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/spec/petname"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Service is a service with its progress towards its spec.
type Service struct {
	model.Service
	Status model.ServiceStatus
}

// Services returns the selected services, sorted by name.
func (c Client) Services(ctx context.Context, anyOf *pb.Selector) ([]Service, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	list, err := ListServices(ctx, control, anyOf)
	if err != nil {
		return nil, err
	}
	out, err := ordered.Convert(list, serviceFrom)
	ordered.SortBy(out, func(s Service) string { return ordered.NaturalKey(s.Spec.Name) })
	return out, err
}

// ServiceFields returns the selected services with at least some fields, in no order.
func (c Client) ServiceFields(ctx context.Context, anyOf *pb.Selector, fields ...string) ([]*pb.Service, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	return ListServices(ctx, control, anyOf, fields...)
}

// PollServices is Services for a command that has stored changes. It outlasts an election.
func (c Client) PollServices(ctx context.Context, anyOf *pb.Selector) ([]Service, error) {
	return repeat(ctx, c, isUnanswered, func() ([]Service, error) { return c.Services(ctx, anyOf) })
}

// Service returns the service with a name or an id.
func (c Client) Service(ctx context.Context, ref string) (Service, error) {
	control, err := c.control(ctx)
	if err != nil {
		return Service{}, err
	}
	m, err := control.GetService(ctx, &pb.ObjectRef{Ref: ref})
	if err != nil {
		return Service{}, err
	}
	return serviceFrom(m)
}

func serviceFrom(m *pb.Service) (s Service, err error) {
	if s.Service, err = wire.ServiceFromProto(m); err != nil {
		return s, err
	}
	s.Status, err = wire.ServiceStatusFromProto(m.GetStatus())
	return s, err
}

// nameAttempts is how often a name is generated for a service. Clients that run at once can choose the same name.
const nameAttempts = 5

// freeServiceName returns a generated name that no service has.
func (c Client) freeServiceName(ctx context.Context) (string, error) {
	services, err := c.ServiceFields(ctx, nil, "spec.name")
	taken := map[string]bool{}
	for _, s := range services {
		taken[s.GetSpec().GetName()] = true
	}
	return petname.Free(model.NewID(), taken), err
}

// CreateService creates a service. prepare may still change the spec, for example by PinTask.
func (c Client) CreateService(ctx context.Context, spec *model.ServiceSpec,
	prepare func() error) (*pb.Service, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	spec.Task.Templates = spec.Task.UsesTemplates()
	if err := markPrivatePorts(ctx, control, spec); err != nil {
		return nil, err
	}
	if err := prepare(); err != nil {
		return nil, err
	}
	login, err := c.serviceLogin(ctx, spec.Task.Container)
	if err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ {
		if c.GeneratesName {
			if spec.Name, err = c.freeServiceName(ctx); err != nil {
				return nil, err
			}
		}
		req := &pb.CreateServiceRequest{
			Spec: wire.ServiceSpecToProto(*spec), Login: login, Companions: c.Companions, MoreMayFollow: c.MoreMayFollow,
			InDeploy: c.InDeploy,
		}
		// Busy managers may store the service after their timeout. With the same request id, a repeat returns it.
		named := wire.WithRequestID(ctx)
		m, err := repeat(ctx, c, isBusy, func() (*pb.Service, error) { return control.CreateService(named, req) })
		if c.GeneratesName && status.Code(err) == codes.AlreadyExists && attempt < nameAttempts {
			continue
		}
		return m, c.explainNodeNetwork(ctx, *spec, err)
	}
}

// Change is a service as a command has left it.
type Change struct {
	*pb.Service
	// OnlySettings is set if the command asks for no release, but for example for another number of replicas.
	OnlySettings bool
	// Unchanged is set if the command has stored nothing.
	Unchanged bool

	// isUndoneIn reports whether a later spec lacks the settings that the command has changed. It may be nil.
	isUndoneIn func(model.ServiceSpec) bool
}

// ChangeService is EditService for a change that needs only the spec.
func (c Client) ChangeService(ctx context.Context, ref string,
	change func(*model.ServiceSpec) error) (Change, error) {
	return c.EditService(ctx, ref, func(s *Service) error { return change(&s.Spec) })
}

// ChangeRelease is ChangeService for a command that asks for a release, even if the service has that already. It then
// retries the release if necessary.
func (c Client) ChangeRelease(ctx context.Context, ref string,
	change func(*model.ServiceSpec) error) (Change, error) {
	out, err := c.EditService(ctx, ref, func(s *Service) error {
		was, retry := proto.Clone(wire.TaskSpecToProto(s.Spec.Task)), c.NeedsRetry(ctx, *s)
		err := change(&s.Spec)
		if retry && proto.Equal(was, wire.TaskSpecToProto(s.Spec.Task)) {
			s.Spec.Task.ForceUpdate++
		}
		return err
	})
	out.OnlySettings = false
	return out, err
}

// RollBackService restores the previous version of a service. If that has the same tasks as a paused rollout, the
// managers begin no new rollout, so it retries the release like ChangeRelease.
func (c Client) RollBackService(ctx context.Context, ref string) (Change, error) {
	control, err := c.control(ctx)
	if err != nil {
		return Change{}, err
	}
	restored, err := control.RollbackService(ctx, &pb.ObjectRef{Ref: ref})
	if err != nil || restored.GetUpdate().GetState() != pb.UpdateState_UPDATE_STATE_PAUSED {
		return Change{Service: restored}, err
	}
	retried, err := c.ChangeRelease(ctx, restored.GetId(), func(*model.ServiceSpec) error { return nil })
	if err != nil { // a second rollback would be refused, so the error names another command
		const text = "service %s is rolled back, but its update is still paused: %s; " +
			"run `swarmnet service update --force %[1]s`"
		return Change{}, fmt.Errorf(text, restored.GetSpec().GetName(), Message(err))
	}
	if retried.Unchanged {
		return Change{Service: restored}, nil
	}
	retried.Status.Warnings = restored.GetStatus().GetWarnings() // they name what the rollback has kept
	retried.Status.Notes = restored.GetStatus().GetNotes()
	return retried, nil
}

// EditService reads a service, lets change modify its spec, and writes the changed fields back. It begins again if the
// spec has been changed since it was read.
func (c Client) EditService(ctx context.Context, ref string, change func(*Service) error) (out Change, err error) {
	err = RepeatEdit(ctx, func() error {
		out, err = c.editServiceOnce(ctx, ref, change)
		return err
	})
	return out, err
}

func (c Client) editServiceOnce(ctx context.Context, ref string, change func(*Service) error) (Change, error) {
	control, err := c.control(ctx)
	if err != nil {
		return Change{}, err
	}
	s, err := c.Service(ctx, ref)
	if err != nil {
		return Change{}, err
	}
	was := wire.ServiceSpecToProto(s.Spec)
	if err := change(&s); err != nil {
		return Change{}, err
	}
	if err := markPrivatePorts(ctx, control, &s.Spec); err != nil {
		return Change{}, err
	}
	if !proto.Equal(was.GetTask(), wire.ServiceSpecToProto(s.Spec).GetTask()) { // the tasks are replaced anyway
		s.Spec.Task.Templates = s.Spec.Task.UsesTemplates()
	}
	if err := c.StoreLogin(ctx, string(s.ID), s.Spec.Task.Container); err != nil {
		return Change{}, err
	}
	spec := wire.ServiceSpecToProto(s.Spec)
	mask := wire.ChangedFields(was, spec)
	m, err := control.UpdateService(ctx, &pb.UpdateServiceRequest{Ref: string(s.ID), Spec: spec,
		Version: s.Meta.Updated, UpdateMask: mask, OpensPorts: c.OpensPorts, InDeploy: c.InDeploy})
	if err != nil {
		return Change{}, err
	}
	now, err := wire.ServiceFromProto(m)
	return Change{
		Service: m, OnlySettings: release.SameRollout(s.Service, now), Unchanged: now.SpecVersion == s.SpecVersion,
		isUndoneIn: undoneCheck(was, wire.ServiceSpecToProto(now.Spec)),
	}, err
}
