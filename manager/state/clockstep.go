package state

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
)

// clockLevel is the feature level from which entries record steps of the clock: see package logclock.
const clockLevel = 5

// clockStep moves the stored times that waits count from or end at.
//
// A wait that protects something keeps its remaining time. Others, such as a restart delay, may end early: to a manager
// that has just started, the whole time since the last entry looks like a step. After a step back, no wait depends on a
// time from the old future. The fence needs no more than that, because the planners start it again after each step.
type clockStep struct {
	from, to time.Time
	moved    bool
}

// move adds the step to t if a protecting wait depends on it, or if the step has put it into the future.
func (c *clockStep) move(t *time.Time, protects bool) {
	if !t.IsZero() && (protects || c.to.Before(c.from) && t.After(c.to)) {
		*t, c.moved = t.Add(c.to.Sub(c.from)), true
	}
}

// deadline moves the end of a protecting wait.
func (c *clockStep) deadline(t *time.Time) { c.move(t, t.After(c.from)) }

// moveAll stores the objects in which f moves a time.
func moveAll[T any](x *tx, c *clockStep, objects *table[*item[T]], f func(*T)) {
	var changed []T
	for _, it := range objects.all() {
		v := it.v
		c.moved = false
		f(&v)
		if c.moved {
			changed = append(changed, v)
		}
	}
	for _, v := range changed {
		putAsIs(x, v)
	}
}

// followClock adjusts the state to a clock that has jumped by step, and now shows the time of the tx.
func (x *tx) followClock(step time.Duration) {
	if x.s.Level() < clockLevel {
		return
	}
	x.begun = false
	c := &clockStep{from: x.m.At.Add(-step), to: x.m.At}
	moveAll(x, c, &x.s.clusters, func(v *swarmnet.Cluster) {
		c.move(&v.LastBackup, false)
		if v.Recovery != nil { // fences count from it even after it has passed
			v.Recovery = new(*v.Recovery)
			c.move(&v.Recovery.Due, true)
		}
	})
	moveAll(x, c, &x.s.nodes, func(n *swarmnet.Node) {
		c.move(&n.Status.Since, n.Status.State == swarmnet.NodeDisconnected)
		c.deadline(&n.Status.Awaited)
	})
	moveAll(x, c, &x.s.networks, func(n *swarmnet.Network) {
		c.move(&n.Meta.UpdatedAt, slices.ContainsFunc(n.Subnets, func(s swarmnet.Subnet) bool { return !s.Open() }))
	})
	moveAll(x, c, &x.s.tasks, func(t *swarmnet.Task) { c.task(t, x.s.Shared().Service(t.Service)) })
	x.moveRests(c)
}

func (c *clockStep) task(t *swarmnet.Task, s *swarmnet.Service) {
	updating := s != nil && !s.Update.Settled() && t.Status.State == swarmnet.TaskRunning
	c.move(&t.Meta.UpdatedAt, updating)
	c.move(&t.BalancedAt, updating || t.Desired == swarmnet.DesireDraining)
	c.move(&t.NotBefore, false)
	if t.Status.State == swarmnet.TaskOrphaned { // nodes report other states with their own time
		c.move(&t.Status.At, false)
	}
	t.Attempts = slices.Clone(t.Attempts)
	for i := range t.Attempts {
		c.move(&t.Attempts[i].Last, false)
	}
}

func (x *tx) moveRests(c *clockStep) {
	var keys []string
	var rests []freed
	for key, f := range x.s.freed.all() {
		due := time.Unix(0, f.due)
		c.deadline(&due)
		if unixNano(due) != f.due {
			f.due = unixNano(due)
			keys, rests = append(keys, key), append(rests, f)
		}
	}
	for _, key := range keys { // all go first, or remember might drop one whose rest seems to be over
		x.forget(key)
	}
	for i, key := range keys {
		x.remember(key, rests[i])
	}
}
