package simulation

import (
	"math"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// reportLag is the time after which the managers learn of a workload's end.
const reportLag = 500 * time.Millisecond

// outageLag is that time after an outage: they notice the lost session, and then wait before they mark its node down.
var outageLag = 5*time.Second + model.DefaultClusterSpec().DownAfter

const forever = time.Duration(math.MaxInt64)

// goal is what a command asks of a service. The empty fields of its build are left open.
type goal struct {
	*role
	build
	slots int // unless the service is global
}

func (s *story) roleOf(service string) *role {
	return s.roles[slices.IndexFunc(s.roles, func(r *role) bool { return r.name() == service })]
}

func (s *story) goalOf(spec model.ServiceSpec) goal {
	return goal{role: s.roleOf(spec.Name), build: buildOf(spec.Task), slots: int(spec.Replicas)}
}

func (g goal) accepts(b build) bool {
	return (g.program == "" || g.program == b.program) && (g.digest == "" || g.digest == b.digest) &&
		(g.secret == "" || g.secret == b.secret)
}

// executionsOf returns the workloads of a goal. Those of a removed service of the same name do not count.
func (s *story) executionsOf(g goal) (out []*execution) {
	v, _ := s.truth().ServiceByName(g.name())
	for _, e := range s.programs.executions {
		if e.task.Service == v.ID && g.accepts(e.build) {
			out = append(out, e)
		}
	}
	return out
}

// slot returns the number of the workload's slot, or the index of its node if the service is global.
func (e *execution) slot() int {
	if e.task.Slot == 0 {
		return e.n.at
	}
	return int(e.task.Slot)
}

// successors returns the later workloads of the same slot.
func (s *story) successors(e *execution) (out []*execution) {
	for _, o := range s.programs.executions {
		if o.task.Service == e.task.Service && o.slot() == e.slot() && o.task.Meta.Created > e.task.Meta.Created {
			out = append(out, o)
		}
	}
	return out
}

// knownBy returns the time by which the managers know of an event on a node.
func (s *story) knownBy(event time.Duration) time.Duration {
	known := event + reportLag
	for _, outage := range s.outages {
		if outage <= known {
			known = max(known, outage+outageLag)
		}
	}
	return known
}

// doneDuring returns the period in which a workload makes its slot done. A success lasts until the slot runs another
// program. The loss of a verified task during the command is not the command's failure.
func (c *command) doneDuring(g goal, e *execution) (from, until time.Duration) {
	from = e.since + c.verify
	if g.isJob() {
		from = forever
	}
	lostWhenVerified := e.status.Phase == executor.Lost && e.over >= max(from, c.began)
	switch {
	case e.over == 0, (lostWhenVerified || c.skipsNodeOf(e)) && !e.status.Stopping:
		return from, forever
	case !e.succeeded:
		return from, c.s.knownBy(e.over)
	}
	from = min(from, e.over)
	for _, next := range c.s.successors(e) {
		if !g.accepts(next.build) && next.since > e.over {
			return from, next.since
		}
	}
	return from, forever
}

// skipsNodeOf reports whether a workload was lost with a node for which the command need not wait, and it says so.
// That is a node which the managers still await, or that of a service which a deploy leaves unchanged.
func (c *command) skipsNodeOf(e *execution) bool {
	isAwaited := !c.s.truth().Shared().Node(e.n.id).Status.Awaited.IsZero()
	namesAwaited := isAwaited && c.said("node "+e.n.name+" does not answer")
	namesUnchanged := c.said(e.task.ServiceName+": unchanged") && c.said(e.task.ServiceName+": node "+e.n.name+" is down")
	return e.status.Phase == executor.Lost && (namesAwaited || namesUnchanged)
}

// isDoneAt reports whether all slots of a goal were done at a moment.
func (c *command) isDoneAt(g goal, moment time.Duration) bool {
	done := map[int]bool{}
	for _, e := range c.s.executionsOf(g) {
		if from, until := c.doneDuring(g, e); from <= moment && moment <= until {
			done[e.slot()] = true
		}
	}
	if !g.isGlobal() {
		return len(done) >= c.slotsOwed(g)
	}
	return !slices.ContainsFunc(c.s.nodes, func(n *node) bool {
		wasAway := c.s.away[n]+reportLag >= c.began
		return !done[n.at] && !wasAway
	})
}

// slotsOwed returns the number of replicas. Another client may lower it without replacing the release.
func (c *command) slotsOwed(g goal) int {
	if c.rival != nil {
		for _, other := range c.rival.goals {
			if other.role == g.role {
				return min(g.slots, other.slots)
			}
		}
	}
	return g.slots
}

// wereDone reports whether all slots of the goals were done at one moment since the command began.
func (c *command) wereDone(goals ...goal) bool {
	moments := []time.Duration{c.began}
	for _, g := range goals {
		for _, e := range c.s.executionsOf(g) {
			if from, _ := c.doneDuring(g, e); c.began < from && from <= c.s.now {
				moments = append(moments, from)
			}
		}
	}
	return slices.ContainsFunc(moments, func(moment time.Duration) bool {
		return !slices.ContainsFunc(goals, func(g goal) bool { return !c.isDoneAt(g, moment) })
	})
}
