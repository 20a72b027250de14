package stack

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Progress has the settings of Deploy. All functions must be set, and several goroutines call them.
type Progress struct {
	// Detach leaves out all waiting, except for the health or success that depends_on asks for, for the start of a
	// service that takes a port over, and for the end of a removed service whose volume another one takes over.
	Detach bool
	// Verify and Live are as in ops.Waiting.
	Verify time.Duration
	Live   bool
	// Begin gets each change before it is made.
	Begin func(Change)
	// Show gets the status of a service, which replaces its last one. End gets one that stays. Warn gets the
	// warnings of the managers, and Note all other remarks.
	Show, End  func(service, status string)
	Warn, Note func(line string)
}

// Deploy makes the changes of the plan, and waits for all services of the files. If one fails, those that do not depend
// on it go on.
func (p *Plan) Deploy(ctx context.Context, to Progress) error {
	// Services go first, because their ports and volumes may pass to others.
	if err := p.pruned(false).removeServices(ctx, p.client, to.Begin); err != nil {
		return err
	}
	for _, round := range p.preparations(ctx, to.Note) {
		if err := p.takeSteps(round, to); err != nil {
			return err
		}
	}
	p.usePrepared()
	if err := p.awaitSettings(ctx, to); err != nil {
		return err
	}
	if err := p.setAside(ctx); err != nil {
		return err
	}
	if err := p.createFolders(ctx); err != nil {
		return err
	}
	if err := p.deployInStages(ctx, to); err != nil {
		return err
	}
	if err := p.closeNetworks(ctx, to); err != nil {
		return err
	}
	return p.surplus.removeRest(ctx, p.client, !to.Detach, to.Begin, func(err error) error {
		to.Note("left for a later --prune: " + err.Error())
		return nil
	})
}

// step is a change with the function that makes it.
type step struct {
	Change
	verb string // for errors
	at   compose.Place
	do   func(ops.Client) error
}

// takeSteps takes steps that do not depend on each other.
func (p *Plan) takeSteps(steps []step, to Progress) error {
	for _, s := range steps {
		to.Begin(s.Change)
	}
	return parallel.Each(steps, func(s step) error { return explained(s.verb+" "+s.Kind+" "+s.Name, s.do(p.client)) })
}

// preparations returns the rounds of steps for the networks, secrets and configs, which come before the services.
// The subnets that the files name are taken first, so that the managers choose none of them for another network.
func (p *Plan) preparations(ctx context.Context, note func(string)) [][]step {
	var named, growths, rest []step
	for _, n := range p.networks {
		create := step{Change{Action: Creation, Kind: kindNetwork, Name: n.Spec.Name}, "create", n.Place, func(c ops.Client) error {
			id, err := p.createNetwork(ctx, c, n.Spec)
			p.prepared.Store(model.NetworkID(n.Spec.Name), id)
			return err
		}}
		if slices.ContainsFunc(n.Spec.IPAM, func(c model.IPAMConfig) bool { return c.Subnet.IsValid() }) {
			named = append(named, create)
		} else {
			rest = append(rest, create)
		}
	}
	settings, _ := p.settingSteps(ctx)
	for _, g := range p.growing {
		growths = append(growths, step{g.change(), "update", g.at, func(c ops.Client) error {
			_, err := c.ChangeSubnets(ctx, g.network, model.SubnetChange{Add: g.add})
			return err
		}})
	}
	for _, s := range p.secrets {
		rest = append(rest, step{s.Change, "store", s.at, func(c ops.Client) error {
			stored, err := c.PutSecret(ctx, s.put)
			p.prepared.Store(secretName{s.put.Kind, s.put.Name}, stored.Version)
			for _, other := range stored.Updated {
				note(fmt.Sprintf("service %s gets the new %s %s, too", other.GetSpec().GetName(), s.Kind, s.Name))
			}
			return err
		}})
	}
	return [][]step{named, settings, growths, rest}
}

// usePrepared gives the specs the ids of what the preparations have stored. The managers would choose the newest version
// of a secret, which may be that of another deploy by then.
func (p *Plan) usePrepared() {
	for _, s := range p.services {
		for i, a := range s.Spec.Networks {
			if id, ok := p.prepared.Load(a.Network); ok {
				s.Spec.Networks[i].Network = id.(model.NetworkID)
			}
		}
		for i, ref := range s.Spec.Task.Secrets {
			if version, ok := p.prepared.Load(secretName{ref.Kind, ref.Name}); ok && ref.Version == "" {
				s.Spec.Task.Secrets[i].Version = version.(model.SecretID)
			}
		}
	}
}

// deployment is the state of deploying all services.
type deployment struct {
	Progress
	client        ops.Client
	race          *race
	companions    companionIndex
	slots         chan struct{} // has an item for each service that is being stored
	stored, ready map[*service]*event
	awaited       map[*service]bool // others wait until it is ready
	stranded      sync.Map          // has the services that await has not waited for
	releases      releases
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
		Progress: to, client: p.client, slots: make(chan struct{}, parallel.Width),
		stored: map[*service]*event{}, ready: map[*service]*event{}, awaited: map[*service]bool{},
		companions: p.indexCompanions(), releases: releases{stack: p.stack.Name, left: map[string]model.Service{}},
		race: &race{isFirstRelease: p.isFirstRelease(), contents: p.contents},
	}
	for _, s := range p.services {
		d.stored[s], d.ready[s] = &event{done: make(chan struct{})}, &event{done: make(chan struct{})}
		d.awaited[s] = d.awaited[s] || s.getsPorts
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
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return d.conclude(ctx, p.services, errs)
}

// waitsFor reports whether a need is met only when its service has converged. Otherwise it is met when that is stored.
func (d *deployment) waitsFor(n need) bool {
	return n.Outcome || !n.frees && !d.Detach && !n.on.Spec.Mode.IsJob()
}

func (d *deployment) deploy(ctx context.Context, s *service) error {
	name, changes := s.Spec.Name, s.change().Action != ""
	for _, h := range s.handovers {
		if err := d.awaitHandover(ctx, s, h); err != nil {
			return explained("deploy service "+name, err)
		}
	}
	for _, n := range s.needs {
		e := d.stored[n.on]
		if d.waitsFor(n) {
			e = d.ready[n.on]
			if changes {
				d.Show(name, "waiting for "+n.Service)
			}
		}
		<-e.done
		if err := d.checkHealthy(s, n); err != nil && changes {
			return err
		}
		switch {
		case e.ok || n.Optional:
		case changes:
			return fmt.Errorf("service %s is not deployed, because it depends on %s", name, n.Service)
		default:
			return nil // the failure is told, and holds back those that depend on this one
		}
	}
	if hasWaited := len(s.handovers) > 0 || slices.ContainsFunc(s.needs, d.waitsFor); hasWaited && changes {
		if err := d.checkNotOvertaken(ctx); err != nil {
			return fmt.Errorf("service %s is not deployed: %w", name, err)
		}
	}
	changed, err := d.store(ctx, s)
	if err == nil {
		err = d.releases.add(changed)
	}
	if err != nil {
		return explained("store service "+name, err)
	}
	if s.movesTo != "" {
		if err := s.followFolder(ctx, d.client); err != nil {
			return explained("release service "+name, err)
		}
	}
	for _, warning := range changed.GetStatus().GetWarnings() {
		d.Warn(warning)
	}
	for _, note := range changed.GetStatus().GetNotes() {
		d.Note(note)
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
	prefix := ""
	if !changes {
		prefix = "unchanged; "
	}
	status, err := d.await(ctx, s, changed, d.Verify)
	if err == nil {
		d.End(name, prefix+status)
	}
	return err
}

func (d *deployment) store(ctx context.Context, s *service) (ops.Change, error) {
	d.slots <- struct{}{}
	defer func() { <-d.slots }()
	if change := s.change(); change.Action != "" {
		d.Begin(change)
	}
	client := d.client
	client.Companions, client.InDeploy = d.companions.of(s), true
	return d.storeBesideRival(ctx, client, s)
}

// store creates or updates a service. One that is unchanged only gets its login.
func (s *service) store(ctx context.Context, c ops.Client) (ops.Change, error) {
	switch s.change().Action {
	case "":
		err := c.StoreLogin(ctx, string(s.old.ID), s.Spec.Task.Container)
		return ops.Change{Service: wire.ServiceToProto(s.old.Service), Unchanged: true}, err
	case Creation:
		m, err := c.CreateService(ctx, new(s.Spec), func() error { return nil })
		return ops.Change{Service: m}, err
	}
	changed, err := c.EditService(ctx, string(s.old.ID), func(now *ops.Service) (err error) {
		if err := s.checkUnchanged(now.Service); err != nil {
			return err
		}
		now.Spec, err = s.specBeside(now.Spec)
		return err
	})
	changed.OnlySettings = false // a file always names a release
	return changed, err
}
