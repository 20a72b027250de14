// Package agenda tells the planners what they must look at. A planner that has looked at a service and found nothing to
// do finds nothing again, until something that it has read changes or one of its timers is due. So each look notes
// what it depends on (see Wait), and each write to the state wakes the looks that depend on it (see Topic).
//
// An Agenda is only a cache. It may wake too much, which costs time, but never too little.
package agenda

import (
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Step is one part of a plan. The first steps work on the whole cluster, GrowNetworks on each network, and the others
// on each service.
type Step int

const (
	WatchNodes Step = iota
	AllocateNetworks
	AllocateNodes
	PruneSecrets

	GrowNetworks

	Orchestrate
	AllocateServices
	AllocateTasks
	Schedule
	steps
)

// Agenda has what is left to do for each step. The zero value knows nothing, so everything is to do.
type Agenda struct {
	draft       *state.Draft
	base        *state.State // that of the last draft
	mark        state.Mark   // the writes up to it have woken their looks
	now         time.Time
	leaderSince time.Time

	plain    bool // see Everything
	lists    [steps]list
	watchers map[Topic]map[look]bool
	// drafted has the topics of the draft's commands. They are news again for the next plan, because nobody knows
	// whether these commands were applied.
	drafted map[Topic]bool
	// written has these topics by object. Another write to the object repeats them, because a look may have read the
	// version in between, such as an endpoint that the draft has created and then removes.
	written map[state.Ref][]Topic
}

// look is one step for one service. The service is empty in a step on the whole cluster. In GrowNetworks, it is the id of
// a network.
type look struct {
	step    Step
	service model.ServiceID
}

type list struct {
	all   bool // everything is to do
	todo  map[model.ServiceID]bool
	woken []model.ServiceID // the additions to todo during a pass
	waits map[model.ServiceID]*Wait
}

// Everything returns an Agenda for one draft that never leaves anything out.
func Everything(d *state.Draft) *Agenda {
	a := &Agenda{draft: d, plain: true}
	a.forget()
	return a
}

// Begin starts a plan on a state.
func (a *Agenda) Begin(s *state.State, now, leaderSince time.Time) {
	wall := now.Round(0) // the times in the state follow the wall clock, which may be set back
	if a.base == nil || wall.Before(a.now) || !leaderSince.Equal(a.leaderSince) {
		a.forget()
	} else {
		for t := range a.drafted {
			a.announce(t)
		}
		a.mark = a.base.Mark()
		a.follow(s, func(_ state.Ref, topics []Topic) { a.announce(topics...) })
	}
	a.draft, a.base, a.mark, a.drafted = state.NewDraft(s, now), s, s.Mark(), map[Topic]bool{}
	a.now, a.leaderSince, a.written = wall, leaderSince, map[state.Ref][]Topic{}
}

// Draft returns the draft of the current plan.
func (a *Agenda) Draft() *state.Draft { return a.draft }

func (a *Agenda) forget() {
	a.watchers = map[Topic]map[look]bool{}
	for i := range a.lists {
		a.lists[i] = list{all: true, todo: map[model.ServiceID]bool{}, waits: map[model.ServiceID]*Wait{}}
	}
}

// sync wakes what depends on the draft's latest commands.
func (a *Agenda) sync() {
	if v := a.draft.View(); !a.plain && v.Mark() != a.mark {
		a.follow(v, func(r state.Ref, topics []Topic) {
			for _, t := range topics {
				a.drafted[t] = true
			}
			a.announce(a.written[r]...)
			a.announce(topics...)
			a.written[r] = topics
		})
		a.mark = v.Mark()
	}
}

// follow emits the topics of each write since the mark.
func (a *Agenda) follow(s *state.State, emit func(state.Ref, []Topic)) {
	refs, ok := s.Since(a.mark)
	if !ok {
		emit(state.Ref{}, []Topic{everything})
	}
	for _, r := range refs {
		var topics []Topic
		change{a.base.Shared(), s.Shared(), func(t Topic) { topics = append(topics, t) }}.topics(r)
		emit(r, topics)
	}
}

func (a *Agenda) announce(topics ...Topic) {
	for _, t := range topics {
		switch {
		case t == everything:
			a.forget()
		case t.kind == ofService:
			for step := Orchestrate; step < steps; step++ {
				a.wake(look{step, model.ServiceID(t.id)})
			}
		case t.kind == ofAddresses:
			a.wake(look{GrowNetworks, model.ServiceID(t.id)})
			fallthrough
		default:
			for l := range a.watchers[t] {
				a.wake(l)
			}
			delete(a.watchers, t)
		}
	}
}

func (a *Agenda) wake(l look) {
	if list := &a.lists[l.step]; !list.todo[l.service] {
		list.todo[l.service] = true
		list.woken = append(list.woken, l.service)
	}
}
