package state

import (
	"cmp"
	"iter"
	"slices"
	"strconv"

	"github.com/swarmnet/swarmnet/model"
)

// If a slot's tasks have data on their node, the slot is tied to that node, its data node (Slot.Node). Slot.Used makes
// the tie firm: the node may have data of the slot, or a user has chosen it. Until then, a task that the node rejects
// frees the slot. A slot may also hold its addresses between two tasks.
//
// A release is a user's command that ends this tie, so that the slot may start on another node. From
// model.DecisionLevel on, where State.Decides is true, it may come with a decision. That says which copies of the
// slot's volumes count from now on: see apply_decision.go.

// Slot returns the record of a slot. If there is none, it returns an empty one and false.
func (s *State) Slot(service model.ServiceID, number uint32) (model.Slot, bool) {
	id := model.SlotID(service, number)
	if sl, ok := value(&s.slots, id); ok {
		return sl, true
	}
	return model.Slot{ID: id, Service: service, Number: number}, false
}

// Slots iterates over the records of a service's slots, in the order of their ids.
func (s *State) Slots(service model.ServiceID) iter.Seq[model.Slot] {
	return func(yield func(model.Slot) bool) {
		for _, it := range s.slots.prefix(string(service) + ".") {
			if !yield(it.v) {
				return
			}
		}
	}
}

func (s *State) slotName(sl model.Slot) string {
	v, _ := s.Service(sl.Service)
	return v.Spec.Name + "." + strconv.Itoa(int(sl.Number))
}

// recordDataNode updates a slot's record after its task with data was assigned or has changed its state. The task's
// node becomes the slot's data node.
func (x *tx) recordDataNode(t model.Task) {
	if x.s.Level() < model.SlotLevel || t.Slot == 0 || !t.Spec.HasData() {
		return
	}
	sl, _ := x.s.Slot(t.Service, t.Slot)
	st := t.Status.State
	mayHaveStarted := st >= model.TaskRunning && st != model.TaskRejected // it runs, or has ended
	if mayHaveStarted {
		x.assumeWriting(t, mayHaveWritten)
	}
	rejected := st == model.TaskRejected
	stopping := t.Desired > model.DesireRunning
	onSameNode := func(o model.Task) bool { return o.Node == t.Node }
	switch {
	case st == model.TaskAssigned && sl.Node != t.Node:
		// The slot gets a new node, which has none of its data yet.
		sl.Node, sl.Used = t.Node, false
	case sl.Node != t.Node || st < model.TaskRunning:
		// The task is not on the slot's node, or has not started. So in all later cases it is on that node, and runs or has
		// ended. Rejected is one of the states of an ended task.
		return
	case sl.Used:
		// The tie is firm already. A release ends once a task that should run has started.
		if !rejected && !stopping {
			sl.Released = false
		}
	case !rejected:
		// This is the first task that may have written on the node.
		sl.Used = true
		if !stopping {
			sl.Released = false
		}
	case x.s.slotHasOtherTask(t, onSameNode):
		// The slot is not Used and the node has rejected this task, but it may still run another one of the slot.
		return
	default:
		// The node has rejected the task and has no data of the slot, so the next task may run anywhere.
		x.assumeWriting(t, hasNotWritten)
		// A slot that starts empty here has left its data elsewhere, which a release has allowed. That release holds for the
		// next node, too.
		if x.s.Decides() && x.s.startsEmpty(sl) {
			sl.Released = true
		}
		sl.Node = ""
	}
	x.putSlot(sl)
}

// slotHasOtherTask reports whether another task of t's slot has not ended and meets a condition.
func (s *State) slotHasOtherTask(t model.Task, matches func(model.Task) bool) bool {
	for o := range s.TasksBySlot(t.Service, t.Slot) {
		if o.ID != t.ID && !o.Status.State.Terminal() && matches(o) {
			return true
		}
	}
	return false
}

// recordDataNodes gives a data node to each slot from before model.SlotLevel. That is the node of its last task.
func (x *tx) recordDataNodes() {
	for _, v := range slices.Collect(x.s.Services()) {
		for _, t := range slices.Collect(x.s.TasksByService(v.ID)) { // the newest of a slot is the last
			if t.Slot != 0 && t.Node != "" && t.Spec.HasData() && t.Status.State != model.TaskRejected {
				sl, _ := x.s.Slot(t.Service, t.Slot)
				sl.Node, sl.Used = t.Node, true
				put(x, sl)
			}
		}
	}
}

// keepSlotAddrs lets a slot hold the addresses of its last task, whose endpoints were just removed.
func (x *tx) keepSlotAddrs(t model.Task, endpoints []model.Endpoint) {
	v, _ := x.s.Service(t.Service)
	if !v.Spec.KeepsAddresses() || t.Slot == 0 || len(endpoints) == 0 || x.s.AddressesTaken(t) {
		return
	}
	sl, _ := x.s.Slot(t.Service, t.Slot)
	sl.Addrs = nil
	for _, e := range endpoints {
		for _, p := range e.Addrs {
			if a := (model.SlotAddr{Network: e.Network, Addr: p}); x.s.slotMayKeep(v, a) {
				sl.Addrs = append(sl.Addrs, a)
			}
		}
	}
	put(x, sl)
}

// AddressesTaken reports whether another task of t's slot has not ended, and has been given its endpoints.
func (s *State) AddressesTaken(t model.Task) bool {
	return s.slotHasOtherTask(t, func(o model.Task) bool {
		return o.Status.State > model.TaskNew && !s.Shared().AwaitsEndpoints(&o)
	})
}

// freeSlotAddrs frees the addresses that a slot holds, except those that keep accepts.
func (x *tx) freeSlotAddrs(sl model.Slot, keep func(model.SlotAddr) bool) {
	kept := slices.DeleteFunc(slices.Clone(sl.Addrs), func(a model.SlotAddr) bool { return !keep(a) })
	if len(kept) < len(sl.Addrs) {
		sl.Addrs = kept
		put(x, sl)
	}
}

// tasksToEnd returns the tasks that a release of a slot of v must end. toOrphan are on nodes that are not ready, and
// toStop on ready ones. It refuses the release if a task forbids it, or if the slot waits for nothing.
func (c ReleaseSlot) tasksToEnd(x *tx, v model.Service) (toOrphan, toStop []model.Task, _ *Rejection) {
	sl, hasRecord := x.s.Slot(c.Service, c.Slot)
	mayAwaitData := false // even a new slot without a record may wait for old data
	name := x.s.slotName(sl)
	knowsVolumes := x.s.Level() >= model.VolumeLevel
	for t := range x.s.TasksBySlot(c.Service, c.Slot) { // oldest first, so a lost task precedes its successor
		if knowsVolumes && t.Slot != 0 && t.Spec.HasData() {
			mayAwaitData = true
		}
		// Skip the tasks that are not assigned yet or have ended, and those of global services, which have no slot.
		if t.Status.State < model.TaskAssigned || t.Status.State.Terminal() || t.Slot == 0 {
			continue
		}
		n, _ := x.s.Node(t.Node)
		nodeReady := n.Status.State == model.NodeReady
		switch {
		case nodeReady && t.Desired == model.DesireReady && len(toOrphan) > 0:
			// toOrphan has a lost task of the slot, so this is its successor. It has not been told to start, so it needs no
			// --stop.
			toStop = append(toStop, t)
		case nodeReady && knowsVolumes:
			if t.Wanted() && !c.Stop {
				return nil, nil, reject(FailedPrecondition, "%s still has a task on %s: add --stop to stop it",
					name, n.Name()).about(v)
			}
			toStop = append(toStop, t)
		case nodeReady:
			return nil, nil, reject(FailedPrecondition,
				"%s still has a task on %s: drain that node, or scale the service down", name, n.Name()).about(v)
		case t.OnNodeLoss() == model.NodeLossFence:
			return nil, nil, reject(FailedPrecondition,
				"%s is fenced: it moves by itself as soon as that is safe", name).about(v)
		default:
			toOrphan = append(toOrphan, t)
		}
	}
	if !hasRecord && !mayAwaitData && len(toOrphan) == 0 {
		return nil, nil, reject(FailedPrecondition, "%s waits for no node: `swarmnet service ps %s` shows the slots",
			name, v.Spec.Name).about(v)
	}
	return toOrphan, toStop, nil
}

func (c ReleaseSlot) apply(x *tx) *Rejection {
	v, r := x.liveService(c.Service)
	if r == nil && c.Node != "" {
		_, r = x.node(c.Node)
	}
	if r == nil && c.Decision != nil {
		r = c.Decision.check(x)
	}
	if r != nil {
		return r
	}
	toOrphan, toStop, r := c.tasksToEnd(x, v)
	if r != nil {
		return r
	}
	for _, t := range toOrphan {
		x.orphanTask(t, "its slot was released")
	}
	if x.s.Decides() {
		c.releaseWithDecision(x, toStop)
	} else {
		c.releaseWithoutDecision(x, v, toStop)
	}
	return nil
}

// releaseWithoutDecision completes a release below model.DecisionLevel.
func (c ReleaseSlot) releaseWithoutDecision(x *tx, v model.Service, toStop []model.Task) {
	sl, _ := x.s.Slot(c.Service, c.Slot)    // it may hold the addresses of an orphaned task by now
	sl.Node, sl.Used = c.Node, c.Node != "" // the user's choice of a node is firm
	if x.s.Level() < model.VolumeLevel {
		put(x, sl)
		return
	}
	sl.Released = true
	x.putSlot(sl)
	for _, t := range toStop {
		if t.Wanted() {
			SetDesired{Task: t.ID, Desired: model.DesireShutdown, Reason: "slot released"}.apply(x)
		}
	}
	// Record the volumes on the new node without waiting for a task, so that other services that share them follow at
	// once.
	if next := v.NextTask(c.Slot); c.Node != "" {
		next.Node = c.Node
		x.assignVolumes(next)
	}
}

// releaseWithDecision completes a release from model.DecisionLevel on. It stops the slot's tasks, records the
// decision, and puts the slot on c.Node. Without a node, the scheduler decides at the slot's next task. Until then the
// slot keeps its volumes, because they show which slots must move with it.
func (c ReleaseSlot) releaseWithDecision(x *tx, tasks []model.Task) {
	for _, t := range tasks {
		if t.Wanted() {
			SetDesired{Task: t.ID, Desired: model.DesireShutdown, Reason: "slot released"}.apply(x)
		}
	}
	if c.Decision != nil {
		c.Decision.apply(x)
	}
	sl, _ := x.s.Slot(c.Service, c.Slot)
	// A node that the user has chosen is firm at once, so it counts as Used.
	sl.Carried = false // the slot moves by its own release, and not along with another slot
	if c.Node != "" {
		sl.Used = true
		x.placeSlot(sl, c.Node)
		return
	}
	if len(sl.Writes)+len(sl.Reads) == 0 { // without volumes, no other slot must move with it
		sl.Node = ""
		sl.Used = false
	}
	sl.Released = true
	put(x, sl) // even if unchanged: volumeplacement compares Meta.Updated to find the slots placed after the release
}

// Rebalancing is the message of a rollout that RebalanceService has begun.
const Rebalancing = "rebalance in progress"

func (c RebalanceService) apply(x *tx) *Rejection {
	v, r := x.liveService(c.ID)
	if r != nil {
		return r
	}
	if isByUser := c.Message == ""; isByUser && !v.Update.Settled() {
		return reject(FailedPrecondition, "service %s has an update that has not ended", v.Spec.Name).about(v)
	}
	for _, id := range c.Tasks {
		if t, ok := x.s.Task(id); ok && t.Service == v.ID && t.Wanted() {
			t.Displaced = true // the rollout replaces it
			put(x, t)
		}
	}
	v.Finished = nil // a job's slots no longer count as finished
	v.SpecVersion++  // a slot may have only one wanted task of each version, and needs the successor beside it
	if v.Update.Settled() {
		v.Update = model.UpdateStatus{
			State: model.UpdateRunning, Started: x.m.At, Message: cmp.Or(c.Message, Rebalancing), SpecVersion: v.SpecVersion,
		}
		if x.s.Level() >= model.CauseLevel {
			v.Update.Cause.Code = model.CauseRebalancing
		}
	}
	put(x, v)
	return nil
}
