package stack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Deploys take no lock. Instead, a deploy stops as soon as it finds that another client has replaced a part of it.

// releases has the services as a deploy has left them, by name.
type releases struct {
	stack string
	mu    sync.Mutex
	left  map[string]model.Service
}

func (r *releases) add(c ops.Change) error {
	s, err := wire.ServiceFromProto(c.Service)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.left[s.Spec.Name] = s
	return err
}

// replaced returns the services that no longer have their release, as they are now. A removed one has only its name.
func (r *releases) replaced(ctx context.Context, c ops.Client) (out []model.Service, err error) {
	r.mu.Lock()
	left := maps.Clone(r.left)
	r.mu.Unlock()
	list, err := c.PollServices(ctx, ops.Labelled(Label(r.stack)))
	if err != nil {
		return nil, explained("read the services again", err)
	}
	now := map[string]model.Service{}
	for _, s := range list {
		now[s.Spec.Name] = s.Service
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		if s := now[name]; !release.Holds(left[name], s) {
			s.Spec.Name = name
			out = append(out, s)
		}
	}
	return out, nil
}

// checkNotOvertaken returns an error if another client has replaced a release of this deploy. A rollback holds back
// only the services that depend on it.
func (d *deployment) checkNotOvertaken(ctx context.Context) error {
	replaced, err := d.releases.replaced(ctx, d.client)
	for _, s := range replaced {
		if !release.RollsBack(s.Update) {
			return overtaken(s.Spec.Name)
		}
	}
	return err
}

// conclude returns the result of a deploy whose services have ended with these errors.
func (d *deployment) conclude(ctx context.Context, services []*service, errs []error) error {
	failed := errors.Join(errs...)
	if len(services) == 1 || (d.Detach && failed == nil) {
		return failed
	}
	replaced, err := d.releases.replaced(ctx, d.client)
	if err != nil {
		return errors.Join(failed, err)
	}
	if failed == nil && len(replaced) == 0 {
		return nil
	}
	var staying []string
	for i, s := range services {
		name := s.Spec.Name
		isReplaced := slices.ContainsFunc(replaced, func(o model.Service) bool { return o.Spec.Name == name })
		switch {
		case isReplaced && errs[i] == nil:
			failed = errors.Join(failed, overtaken(name))
		case isReplaced, !d.stored[s].ok, s.change().Action == "":
		case errs[i] != nil:
			staying = append(staying, name+" (failed)")
		default:
			staying = append(staying, name)
		}
	}
	if staying != nil {
		d.Note("these services stay on the new release: " + strings.Join(staying, ", "))
	}
	return failed
}

// checkUnchanged returns an error if another client has given the service a third release since the plan was made.
func (s *service) checkUnchanged(now model.Service) error {
	planned := s.Spec
	planned.Task.ForceUpdate = now.Spec.Task.ForceUpdate
	endsEarlierUpdate := release.RollsBack(now.Update)
	if release.Holds(s.old.Service, now) || !replacesTasks(now.Spec, planned) || endsEarlierUpdate {
		return nil
	}
	return overtaken(s.Spec.Name)
}

func overtaken(service string) error {
	return fmt.Errorf("another client has changed service %s meanwhile", service)
}
