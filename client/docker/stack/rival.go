package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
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

// race has what a deploy needs if it meets another one.
type race struct {
	isFirstRelease bool
	contents       map[secretName]ops.SecretPut
	creating       sync.RWMutex // each creation of a service holds it for reading
	created        sync.Map     // has the ids of these services
}

// maxStores limits the attempts to store a service. An attempt fails if another deploy has just replaced its secrets.
const maxStores = 5

// storeBesideRival stores a service. If another deploy has stored other contents for its secrets, the managers have
// deleted the versions that no service uses yet. The deploy that may take over then stores its own again.
func (d *deployment) storeBesideRival(ctx context.Context, c ops.Client, s *service) (ops.Change, error) {
	for attempt := 1; ; attempt++ {
		changed, err := d.createOrUpdate(ctx, c, s)
		lacking := wire.ErrorInfoOf(err)
		isLacking := func(ref model.SecretRef) bool {
			_, isOwn := d.race.contents[secretName{ref.Kind, ref.Name}]
			return isOwn && lacking.Kind == ref.Kind.String() && lacking.Name == ref.Name
		}
		if !ops.IsNotFound(err) || !slices.ContainsFunc(s.Spec.Task.Secrets, isLacking) {
			return changed, err
		}
		if attempt == maxStores || d.checkMayTakeOver(ctx, s.Spec.Name) != nil {
			return changed, fmt.Errorf("another client has changed %s %s meanwhile", lacking.Kind, lacking.Name)
		}
		s, err = d.withOwnSecrets(ctx, c, s)
		if err != nil {
			return changed, err
		}
	}
}

// withOwnSecrets stores the secrets and configs of a service, and returns a copy of it that names their versions.
func (d *deployment) withOwnSecrets(ctx context.Context, c ops.Client, s *service) (*service, error) {
	next := *s
	next.Spec.Task.Secrets = slices.Clone(s.Spec.Task.Secrets)
	for i, ref := range next.Spec.Task.Secrets {
		put, isOwn := d.race.contents[secretName{ref.Kind, ref.Name}]
		if !isOwn {
			continue
		}
		stored, err := c.PutSecret(ctx, put)
		if err != nil {
			return nil, err
		}
		next.Spec.Task.Secrets[i].Version = stored.Version
	}
	return &next, nil
}

// createOrUpdate stores a service. In place of a new one, it takes the one that another deploy of the stack has created
// since the plan was made.
func (d *deployment) createOrUpdate(ctx context.Context, c ops.Client, s *service) (ops.Change, error) {
	if s.old != nil {
		return s.store(ctx, c)
	}
	d.race.creating.RLock()
	changed, refusal := s.store(ctx, c)
	d.race.created.Store(model.ServiceID(changed.GetId()), true)
	d.race.creating.RUnlock()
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
	if !d.race.isFirstRelease {
		return overtaken(name)
	}
	d.race.creating.Lock() // the answer for the oldest service may still be on its way
	all, err := d.client.PollServices(ctx, ops.Labelled(Label(d.releases.stack)))
	d.race.creating.Unlock()
	if err != nil || len(all) == 0 {
		return err
	}
	oldest := slices.MinFunc(all, func(a, b ops.Service) int { return cmp.Compare(a.Meta.Created, b.Meta.Created) })
	if _, beganTheStack := d.race.created.Load(oldest.ID); beganTheStack {
		return overtaken(name)
	}
	return d.checkNotOvertaken(ctx)
}

// isFirstRelease reports whether no service of the stack had ever been updated when the plan was made.
func (p *Plan) isFirstRelease() bool {
	return !slices.ContainsFunc(p.cluster.of(p.stack.Name).services, func(s ops.Service) bool { return s.SpecVersion > 1 })
}
