package agenda

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Pass is one run of a step.
type Pass struct {
	a    *Agenda
	step Step
	// open has the services that were to do when the pass began. Those that are woken later are looked at, too, but
	// stay to do, because the pass may have left out some of their tasks.
	open map[model.ServiceID]bool
}

// Pass begins a run of a step. acknowledged is needed only if the step uses Wait.Heard.
func (a *Agenda) Pass(step Step, acknowledged func() uint64) *Pass {
	a.sync()
	l := &a.lists[step]
	if l.all || a.plain {
		l.all, l.todo[""] = false, true
		if step >= Orchestrate {
			for v := range a.draft.View().Shared().Services() {
				l.todo[v.ID] = true
			}
		}
		if step == GrowNetworks {
			for n := range a.draft.View().Shared().Networks() {
				l.todo[model.ServiceID(n.ID)] = true
			}
		}
	}
	for id, w := range l.waits {
		switch {
		case l.todo[id]:
		case !w.due.IsZero() && !w.due.After(a.draft.Now()),
			w.listens() && (acknowledged() < w.heard || w.unheard != 0 && acknowledged() >= w.unheard):
			l.todo[id] = true
		}
	}
	p := &Pass{a: a, step: step, open: l.todo}
	for id := range p.open {
		p.drop(id)
	}
	l.todo, l.woken = map[model.ServiceID]bool{}, nil
	return p
}

// Once runs a step on the whole cluster if that is necessary, and returns the result of End.
func (a *Agenda) Once(step Step, plan func(*Wait)) time.Time {
	p := a.Pass(step, nil)
	p.Look("", plan)
	return p.End()
}

// EachNetwork runs the step GrowNetworks, which has no timers. A look at a network always depends on the network and its
// Addresses. The network may no longer exist.
func (a *Agenda) EachNetwork(plan func(model.NetworkID, *Wait)) {
	p := a.Pass(GrowNetworks, nil)
	for id := range p.Services() {
		p.Look(id, func(w *Wait) { plan(model.NetworkID(id), w) })
	}
	p.End()
}

// drop forgets what the last look at a service depended on.
func (p *Pass) drop(id model.ServiceID) {
	l := &p.a.lists[p.step]
	w := l.waits[id]
	if w == nil {
		return
	}
	for _, t := range w.topics {
		delete(p.a.watchers[t], look{p.step, id})
		if len(p.a.watchers[t]) == 0 {
			delete(p.a.watchers, t)
		}
	}
	delete(l.waits, id)
}

// Idle reports whether nothing is to do.
func (p *Pass) Idle() bool { return len(p.open) == 0 }

// Wants reports whether a service is to be looked at.
func (p *Pass) Wants(id model.ServiceID) bool {
	l := &p.a.lists[p.step]
	return p.open[id] || l.todo[id] || l.all || p.a.plain
}

// Expect treats a topic as changed, because the pass may change it.
func (p *Pass) Expect(t Topic) {
	for l := range p.a.watchers[t] {
		if l.step == p.step {
			p.open[l.service] = true
			p.drop(l.service)
		}
	}
}

// Look calls plan if the service is to be looked at. A pass may look at a service several times.
func (p *Pass) Look(id model.ServiceID, plan func(*Wait)) {
	if !p.Wants(id) {
		return
	}
	a, l, self := p.a, &p.a.lists[p.step], look{p.step, id}
	w := l.waits[id]
	if w == nil {
		w = &Wait{}
	}
	rejected := a.draft.Rejected()
	plan(w)
	if !w.empty() {
		l.waits[id] = w
	}
	for _, t := range w.topics {
		if a.watchers[t] == nil {
			a.watchers[t] = map[look]bool{}
		}
		a.watchers[t][self] = true
	}
	if a.draft.Rejected() != rejected || a.draft.Full() { // nobody knows what a rejection depends on
		a.wake(self)
	}
	a.sync()
}

// Services iterates over the services to look at, by id, until the draft is full.
func (p *Pass) Services() iter.Seq[model.ServiceID] {
	return func(yield func(model.ServiceID) bool) {
		l := &p.a.lists[p.step]
		for ids := slices.Sorted(maps.Keys(p.open)); len(ids) > 0 && !p.a.draft.Full(); ids = ids[1:] {
			if !yield(ids[0]) {
				return
			}
			delete(p.open, ids[0])
			for _, id := range l.woken {
				if i, found := slices.BinarySearch(ids, id); !found && i > 0 {
					ids = slices.Insert(ids, i, id)
				}
			}
			l.woken = l.woken[:0]
		}
	}
}

// End ends the pass. It returns the time at which the step must run again even if the state does not change, or zero.
func (p *Pass) End() (due time.Time) {
	p.a.sync()
	if p.a.draft.Full() {
		for id := range p.open {
			p.a.wake(look{p.step, id})
		}
	}
	for _, w := range p.a.lists[p.step].waits {
		due = Earlier(due, w.due)
	}
	return due
}

// Listens reports whether a look of the step depends on acknowledgements.
func (p *Pass) Listens() bool {
	for _, w := range p.a.lists[p.step].waits {
		if w.listens() {
			return true
		}
	}
	return false
}
