package state

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// clockLevel is the feature level from which entries record steps of the clock: see package logclock.
const clockLevel = 5

// clockStep is a jump of the leader's clock. It shifts the stored times at which waits begin or end.
//
// A wait that protects something, such as a reuse delay, keeps its remaining time. After a step forward, other waits,
// such as a restart delay, are not shifted and may end early. The reason is that a manager that has just started sees
// its whole downtime as a step. Shifting would add that downtime to these waits. After a step back, all times that now
// lie in the future are shifted.
//
// The wait for a fenced task needs no shift, because the planners start it again after each step. Only the fence after
// a restore from a backup counts from a stored time, Recovery.Due.
type clockStep struct {
	from, to time.Time
	shifted  bool // a time of the current object was shifted
}

// These are the values for keepRemaining.
const (
	keepsRemaining = true
	mayEndEarly    = false
)

// shift adds the step to t if keepRemaining is set, or if a step back has put t into the future.
func (c *clockStep) shift(t *time.Time, keepRemaining bool) {
	nowInFuture := c.to.Before(c.from) && t.After(c.to)
	if !t.IsZero() && (keepRemaining || nowInFuture) {
		*t = t.Add(c.to.Sub(c.from))
		c.shifted = true
	}
}

// shiftDeadline shifts the end of a wait that keeps its remaining time, unless it had passed before the step.
func (c *clockStep) shiftDeadline(t *time.Time) { c.shift(t, t.After(c.from)) }

// shiftAll calls f for each object of a table, and stores those in which f has shifted a time.
func shiftAll[T any](x *tx, c *clockStep, objects *table[*item[T]], f func(*T)) {
	var changed []T
	for _, it := range objects.all() {
		v := it.v
		c.shifted = false
		f(&v)
		if c.shifted {
			changed = append(changed, v)
		}
	}
	for _, v := range changed {
		putAsIs(x, v)
	}
}

// applyClockStep adjusts the state to a clock that has jumped by step, and now shows the time of the tx.
func (x *tx) applyClockStep(step time.Duration) {
	if x.s.Level() < clockLevel {
		return
	}
	x.commandChanged = false // so that the writes of the step get a revision of their own
	c := &clockStep{from: x.m.At.Add(-step), to: x.m.At}
	shiftAll(x, c, &x.s.clusters, func(v *model.Cluster) {
		c.shift(&v.LastBackup, mayEndEarly)
		// Due is shifted even after it has passed, because the fence after a recovery is computed from it.
		if v.Recovery != nil {
			v.Recovery = new(*v.Recovery) // a copy, because earlier States share it
			c.shift(&v.Recovery.Due, keepsRemaining)
		}
	})
	shiftAll(x, c, &x.s.nodes, func(n *model.Node) {
		// The time until a disconnected node is marked as down counts from Since.
		c.shift(&n.Status.Since, n.Status.State == model.NodeDisconnected)
		c.shiftDeadline(&n.Status.Awaited)
	})
	shiftAll(x, c, &x.s.networks, func(n *model.Network) {
		// The wait for the nodes to learn changed subnets counts from UpdatedAt.
		subnetsChange := slices.ContainsFunc(n.Subnets, func(s model.Subnet) bool { return !s.Open() })
		c.shift(&n.Meta.UpdatedAt, subnetsChange)
	})
	shiftAll(x, c, &x.s.tasks, func(t *model.Task) { c.shiftTask(t, x.s.Shared().Service(t.Service)) })
	x.shiftReuseDelays(c)
}

func (c *clockStep) shiftTask(t *model.Task, s *model.Service) {
	// The waits of an update (its delay and its monitoring) use both times, so both keep their remaining time during one.
	// A drain counts from BalancedAt, when the task left the load balancers.
	updating := s != nil && !s.Update.Settled() && t.Status.State == model.TaskRunning
	c.shift(&t.Meta.UpdatedAt, updating)
	c.shift(&t.BalancedAt, updating || t.Desired == model.DesireDraining)
	c.shift(&t.NotBefore, mayEndEarly)
	if t.Status.State == model.TaskOrphaned { // other states have the time of the node's clock, not the leader's
		c.shift(&t.Status.At, mayEndEarly)
	}
	t.Attempts = slices.Clone(t.Attempts)
	for i := range t.Attempts {
		c.shift(&t.Attempts[i].Last, mayEndEarly)
	}
}

func (x *tx) shiftReuseDelays(c *clockStep) {
	var keys []string
	var shifted []freedAddr
	for key, f := range x.s.freed.all() {
		reusableAt := time.Unix(0, f.reusableAt)
		c.shiftDeadline(&reusableAt)
		if unixNano(reusableAt) != f.reusableAt {
			f.reusableAt = unixNano(reusableAt)
			keys, shifted = append(keys, key), append(shifted, f)
		}
	}
	for _, key := range keys { // remove all first, or addFreed might drop one whose delay seems to be over
		x.removeFreed(key)
	}
	for i, key := range keys {
		x.addFreed(key, shifted[i])
	}
}
