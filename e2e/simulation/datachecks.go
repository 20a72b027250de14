package simulation

import (
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// dataChecks checks each start and stop of a workload:
//   - no data has two writers;
//   - a slot starts on the data, and with the addresses, that it has had;
//   - an outage ends no task that nothing has replaced;
//   - no run starts twice.
//
// volumeModel checks the services whose volumes have other users.
type dataChecks struct {
	w *World
	// hasInterventions is set once a command may have stopped tasks of services that it has not changed.
	hasInterventions bool
	homes            map[string]*node // by slot
	addrs            map[string]string
	released         []string
	overlapped       map[model.TaskID]bool // another task of their slot has run at the same time
	ranOn            map[model.ServiceID]*node
}

func newDataChecks(w *World) dataChecks {
	return dataChecks{
		w: w, homes: map[string]*node{}, addrs: map[string]string{}, overlapped: map[model.TaskID]bool{},
		ranOn: map[model.ServiceID]*node{},
	}
}

// release records that a user has let a slot start without its data.
func (c *dataChecks) release(slot string) {
	c.released = append(c.released, slot)
	delete(c.homes, slot)
}

// forgetHomes lets the slots of a volume start on other nodes, because a user moves it.
func (c *dataChecks) forgetHomes(volume string) {
	service, _, _ := strings.Cut(volume, "-")
	for _, slot := range sorted(c.homes) {
		if strings.HasPrefix(slot, service+".") {
			c.release(slot)
		}
	}
}

// restored forgets what a backup may not know: releases, and the addresses of slots that began later.
func (c *dataChecks) restored() {
	c.hasInterventions = true
	for _, slot := range c.released {
		delete(c.homes, slot)
	}
	clear(c.addrs)
}

// beside returns the other workloads of l's service.
func (c *dataChecks) beside(l *workload) []*workload {
	return filter(c.w.workloadsOf(l.task.Service), func(o *workload) bool { return o != l })
}

func (c *dataChecks) starts(l *workload) {
	if l.task.Spec.RunOf != nil {
		if earlier := c.ranOn[l.task.Service]; earlier != nil {
			c.w.fail("%s starts on %s, and has run on %s", l.task.ServiceName, l.n.name, earlier.name)
		}
		c.ranOn[l.task.Service] = l.n
		return
	}
	c.hasItsAddress(l)
	for _, o := range c.beside(l) {
		if o.task.Slot == l.task.Slot {
			c.overlapped[o.task.ID], c.overlapped[l.task.ID] = true, true
		}
	}
	if !l.task.Spec.HasData() {
		return
	}
	slot := l.task.SlotName()
	c.w.note("  %s starts on %s", slot, l.n.name)
	if topicOf(l.task.Spec) == sharing {
		c.w.model.starts(l)
		return
	}
	for _, o := range c.beside(l) {
		if o.n == l.n || !l.task.Spec.Pinned() {
			c.w.fail("%s starts on %s, while %s writes to its data on %s", slot, l.n.name, o.task.SlotName(), o.n.name)
		}
	}
	// A node that has not heard of a release yet may still start the task that was given up.
	if t, ok := c.w.truth().Task(l.task.ID); !l.task.Spec.Pinned() || !ok || t.Status.State.Terminal() {
		return
	}
	if home := c.homes[slot]; home != nil && home != l.n {
		c.w.fail("%s starts on %s, and its data is on %s", slot, l.n.name, home.name)
	}
	addr := fmt.Sprint(l.addrs[:min(1, len(l.addrs))]) // the network may have got IPv6 since
	if was := c.addrs[slot]; l.task.ServiceName == "members" && was != "" && was != addr {
		c.w.fail("%s starts with %s, and had %s", slot, addr, was)
	}
	c.homes[slot], c.addrs[slot] = l.n, addr
}

// stops checks a stop that the managers have asked for.
func (c *dataChecks) stops(l *workload) {
	v, _ := c.w.truth().Service(l.task.Service)
	isUnchanged := topicOf(v.Spec.Task) == data && v.Previous == nil && !v.Removing
	hasRival := l.task.Slot != 0 && c.overlapped[l.task.ID]
	if isUnchanged && !c.hasInterventions && !hasRival {
		c.w.fail("%s is stopped on %s, and nothing has replaced it", l.task.SlotName(), l.n.name)
	}
}
