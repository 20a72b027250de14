package stack

import (
	"cmp"
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
)

// check lets the managers try the steps of Deploy, and adds their refusals. It leaves out the removal of networks,
// secrets and configs, because a deploy passes over those that are in use.
func (p *Plan) check(ctx context.Context) error {
	var operations []func(ops.Client) error
	removed := p.pruned(false).services
	for _, s := range slices.Concat(sidecarsFirst(removed)...) {
		operations = append(operations, func(c ops.Client) error {
			return objects{services: []ops.Service{s}}.removeServices(ctx, c, func(Change) {})
		})
	}
	steps, services := slices.Concat(p.preparations(ctx, func(string) {})...), p.inOrder()
	services = only(services, func(s *service) bool { return !p.moves.late[s] })
	for _, s := range steps {
		operations = append(operations, s.do)
	}
	for _, s := range services {
		operations = append(operations, func(c ops.Client) error {
			_, err := p.beforeMoves(s).store(ctx, c)
			return err
		})
	}
	operations = append(operations, func(c ops.Client) error { return p.tryLaterStages(ctx, c) })
	_, closings := p.settingSteps(ctx)
	for _, s := range closings {
		operations = append(operations, s.do)
	}
	reasons, err := p.client.Check(ctx, operations)
	if err != nil {
		return err
	}
	reasons = reasons[len(removed):] // a removal only fails if the service has gone
	firstClosing := len(reasons) - len(closings)
	p.refuseSteps(steps, reasons)
	p.refuseSteps(closings, reasons[firstClosing:])
	reasons = reasons[:firstClosing]
	if len(p.refusals) > 0 { // the services would only miss these objects
		return nil
	}
	if p.dropWishes(services, reasons[len(steps):]) {
		return p.check(ctx)
	}
	for i, reason := range reasons[len(steps):] {
		switch {
		case reason == "":
		case len(p.moves.list) > 0: // the plan without moves shows whether they are the cause
			p.moves.obstacle = cmp.Or(p.moves.obstacle, reason)
		default:
			p.refuse(services[i].Place, "%s", reason)
		}
	}
	return nil
}

func (p *Plan) refuseSteps(steps []step, reasons []string) {
	for i, s := range steps {
		if reasons[i] != "" {
			p.refuse(s.at, "%s", reasons[i])
		}
	}
}

func (s *service) shrinks() bool { return s.old != nil && s.Spec.Replicas < s.old.Spec.Replicas }

// shrinkFirst stores services that lose replicas before the others, which may need their part of the memory budget. It
// leaves out those that wait for others, because they would delay the whole stack.
func (p *Plan) shrinkFirst() {
	for _, first := range only(p.services, func(s *service) bool { return s.shrinks() && len(s.needs) == 0 }) {
		for _, s := range p.services {
			if !s.shrinks() {
				s.needs = append(s.needs, need{Need: compose.Need{Optional: true}, on: first, frees: true})
			}
		}
	}
}

// inOrder returns the services, each after those that it needs. A deploy stores the others at the same time, so this is
// the worst case for the memory budget: services that lose replicas come as late as possible.
func (p *Plan) inOrder() (out []*service) {
	seen := map[*service]bool{}
	var add func(*service)
	add = func(s *service) {
		if seen[s] {
			return
		}
		seen[s] = true
		for _, n := range s.needs {
			add(n.on)
		}
		out = append(out, s)
	}
	for _, s := range slices.Concat(only(p.services, func(s *service) bool { return !s.shrinks() }), p.services) {
		add(s)
	}
	return out
}
