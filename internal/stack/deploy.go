package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/ops"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Progress has the settings of Deploy. All functions must be set, and several goroutines call them.
type Progress struct {
	// Detach leaves out all waiting, except for the health or success that depends_on asks for.
	Detach bool
	// Verify and Live are as in ops.Waiting.
	Verify time.Duration
	Live   bool
	// Begin gets each change before it is made.
	Begin func(Change)
	// Show gets the status of a service, which replaces its last one. End gets one that stays. Note gets a warning.
	Show, End func(service, status string)
	Note      func(line string)
}

// Deploy makes the changes of the plan, and waits for all services of the files. If one fails, those that do not depend
// on it go on.
func (p *Plan) Deploy(ctx context.Context, to Progress) error {
	// Services go first, because their ports and volumes may pass to others.
	if err := p.surplus.removeServices(ctx, p.client, to.Begin); err != nil {
		return err
	}
	for _, n := range p.networks {
		to.Begin(Change{Action: Creation, Kind: kindNetwork, Name: n.Name})
		if _, err := p.client.CreateNetwork(ctx, n); err != nil {
			return explained("create network "+n.Name, err)
		}
	}
	for _, g := range p.growing {
		to.Begin(g.change())
		if _, err := p.client.ChangeSubnets(ctx, g.network, swarmnet.SubnetChange{Add: g.add}); err != nil {
			return explained("update network "+g.network.Spec.Name, err)
		}
	}
	for _, s := range p.secrets {
		to.Begin(s.Change)
		stored, err := p.client.PutSecret(ctx, s.put)
		if err != nil {
			return explained("store "+s.Kind+" "+s.Name, err)
		}
		for _, other := range stored.Updated {
			to.Note(fmt.Sprintf("service %s gets the new %s %s, too", other.GetSpec().GetName(), s.Kind, s.Name))
		}
	}
	if err := p.deployServices(ctx, to); err != nil {
		return err
	}
	return p.surplus.removeRest(ctx, p.client, !to.Detach, to.Begin, func(err error) error {
		to.Note("left for a later --prune: " + err.Error())
		return nil
	})
}

// deployment is the state of deploying all services.
type deployment struct {
	Progress
	client, poller ops.Client
	slots          chan struct{} // has an item for each service that is being stored
	stored, ready  map[*service]*event
	awaited        map[*service]bool // others wait until it is ready
}

// event happens once, with success or without.
type event struct {
	once sync.Once
	done chan struct{}
	ok   bool
}

func (e *event) happen(ok bool) {
	e.once.Do(func() {
		e.ok = ok
		close(e.done)
	})
}

func (p *Plan) deployServices(ctx context.Context, to Progress) error {
	d := deployment{
		Progress: to, client: p.client, poller: throttled(p.client), slots: make(chan struct{}, atOnce),
		stored: map[*service]*event{}, ready: map[*service]*event{}, awaited: map[*service]bool{},
	}
	for _, s := range p.services {
		d.stored[s], d.ready[s] = &event{done: make(chan struct{})}, &event{done: make(chan struct{})}
		for _, n := range s.needs {
			d.awaited[n.on] = d.awaited[n.on] || d.waitsFor(n)
		}
	}
	var wg sync.WaitGroup
	errs := make([]error, len(p.services))
	for i, s := range p.services {
		wg.Go(func() {
			if errs[i] = d.deploy(ctx, s); errs[i] != nil && ctx.Err() == nil {
				d.End(s.Spec.Name, "failed")
			}
			d.stored[s].happen(false)
			d.ready[s].happen(false)
		})
	}
	wg.Wait()
	return cmp.Or(ctx.Err(), errors.Join(errs...))
}

// waitsFor reports whether a need is met only when its service has converged. Otherwise it is met when that is stored.
func (d *deployment) waitsFor(n need) bool {
	return n.Outcome || !n.port && !d.Detach && !n.on.Spec.Mode.IsJob()
}

func (d *deployment) deploy(ctx context.Context, s *service) error {
	name, changes := s.Spec.Name, s.change().Action != ""
	for _, n := range s.needs {
		e := d.stored[n.on]
		if d.waitsFor(n) {
			e = d.ready[n.on]
			if changes {
				d.Show(name, "waiting for "+n.Service)
			}
		}
		switch <-e.done; {
		case e.ok || n.Optional:
		case changes:
			return fmt.Errorf("service %s is not deployed, because it depends on %s", name, n.Service)
		default:
			return nil // the failure is told, and holds back those that depend on this one
		}
	}
	changed, err := d.store(ctx, s)
	if err != nil {
		return explained("store service "+name, err)
	}
	d.stored[s].happen(true)
	if d.awaited[s] { // the others need not wait for the verification
		if _, err := d.await(ctx, s, changed, 0); err != nil {
			return err
		}
		d.ready[s].happen(true)
	}
	if d.Detach {
		d.End(name, "")
		return nil
	}
	verify, prefix := d.Verify, ""
	if !changes {
		verify, prefix = 0, "unchanged; "
	}
	status, err := d.await(ctx, s, changed, verify)
	if err == nil {
		d.End(name, prefix+status)
	}
	return err
}

// store creates or updates a service. One that is unchanged only gets its login.
func (d *deployment) store(ctx context.Context, s *service) (ops.Change, error) {
	d.slots <- struct{}{}
	defer func() { <-d.slots }()
	change := s.change()
	if change.Action == "" {
		err := d.client.StoreLogin(ctx, string(s.old.ID), s.Spec.Task.Container)
		return ops.Change{Service: wire.ServiceToProto(s.old.Service)}, err
	}
	if d.Begin(change); change.Action == Creation {
		m, err := d.client.CreateService(ctx, &s.Spec, func() error { return nil })
		return ops.Change{Service: m}, err
	}
	return d.client.ChangeService(ctx, string(s.old.ID), func(spec *swarmnet.ServiceSpec) error {
		*spec = s.Spec
		return nil
	})
}
