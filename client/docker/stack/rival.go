package stack

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// Two first deploys of a stack want to create the same objects. Each uses those of the other that are as its files say.
// If they differ about a service, the deploy that has created the stack's oldest service gives way, and the other
// updates the service. So they do not stop each other.

// isOutdated reports whether another deploy has stored parts of the stack since the plan read the cluster.
func (p *Plan) isOutdated(ctx context.Context) bool {
	now := Plan{client: p.client, stack: p.stack, options: p.options}
	if now.readCluster(ctx) != nil {
		return false
	}
	was, is := p.cluster.of(p.stack.Name), now.cluster.of(p.stack.Name)
	isSame := func(a, b ops.Service) bool { return a.ID == b.ID && a.SpecVersion == b.SpecVersion }
	return !slices.EqualFunc(is.services, was.services, isSame) || len(is.networks) != len(was.networks)
}

// createNetwork creates a network, unless another deploy of the stack has just created it with the same settings.
func (p *Plan) createNetwork(ctx context.Context, c ops.Client, spec model.NetworkSpec) (model.NetworkID, error) {
	id, refusal := c.CreateNetwork(ctx, spec)
	if refusal == nil {
		return model.NetworkID(id), nil
	}
	has, err := c.Network(ctx, spec.Name)
	if err != nil || Of(has.Spec.Labels) != p.stack.Name {
		return "", refusal
	}
	if len(differences(flatten(has.Spec), flatten(spec))) > 0 {
		return "", errors.New("another client has created it meanwhile, with other settings: deploy again")
	}
	return has.ID, nil
}

// creations has the services that a deploy has created.
type creations struct {
	isFirstRelease bool
	underWay       sync.RWMutex // each creation holds it for reading
	ids            sync.Map
}

// create creates a service, or takes the one that another deploy of the stack has created since the plan was made.
func (d *deployment) create(ctx context.Context, c ops.Client, s *service) (ops.Change, error) {
	d.created.underWay.RLock()
	changed, refusal := s.store(ctx, c)
	d.created.ids.Store(model.ServiceID(changed.GetId()), true)
	d.created.underWay.RUnlock()
	if refusal == nil {
		return changed, nil
	}
	has, err := c.Service(ctx, s.Spec.Name)
	if err != nil || has.Spec.Name != s.Spec.Name || Of(has.Spec.Labels) != d.releases.stack {
		return changed, refusal
	}
	existing := *s
	existing.old = &has
	if existing.change().Action == Update {
		if err := d.checkMayTakeOver(ctx, s.Spec.Name); err != nil {
			return changed, err
		}
	}
	changed, err = existing.store(ctx, c)
	changed.Unchanged = false // the service is as new as if this deploy had created it
	return changed, err
}

// checkMayTakeOver returns an error unless this deploy is the later of two first ones.
func (d *deployment) checkMayTakeOver(ctx context.Context, name string) error {
	if !d.created.isFirstRelease {
		return overtaken(name)
	}
	d.created.underWay.Lock() // the answer for the oldest service may still be on its way
	all, err := d.client.PollServices(ctx, ops.Labelled(Label(d.releases.stack)))
	d.created.underWay.Unlock()
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return overtaken(name)
	}
	oldest := slices.MinFunc(all, func(a, b ops.Service) int { return cmp.Compare(a.Meta.Created, b.Meta.Created) })
	if _, beganTheStack := d.created.ids.Load(oldest.ID); beganTheStack {
		return overtaken(name)
	}
	return d.checkNotOvertaken(ctx)
}

// isFirstRelease reports whether no service of the stack had ever been updated when the plan was made.
func (p *Plan) isFirstRelease() bool {
	return !slices.ContainsFunc(p.cluster.of(p.stack.Name).services, func(s ops.Service) bool { return s.SpecVersion > 1 })
}
