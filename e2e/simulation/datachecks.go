package simulation

import (
	"fmt"

	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/model"
)

// dataChecks checks each start and stop of a workload:
//   - no data has two writers;
//   - a slot starts on the data, and with the addresses, that it has had;
//   - an outage ends no task that nothing has replaced.
//
// A nil *dataChecks checks nothing.
type dataChecks struct {
	w           *World
	onlyOutages bool
	homes       map[string]*node // by slot
	addrs       map[string]string
	released    bool
}

// running returns the other workloads of l's service.
func (c *dataChecks) running(l *workload) (out []*workload) {
	for _, n := range c.w.nodes {
		for _, id := range sorted(n.loads) {
			if o := n.loads[id]; o != l && o.there() && o.task.Service == l.task.Service {
				out = append(out, o)
			}
		}
	}
	return out
}

func (c *dataChecks) starts(l *workload) {
	if c != nil {
		c.hasItsAddress(l)
	}
	if c == nil || !l.task.Spec.HasData() {
		return
	}
	slot := l.task.SlotName()
	c.w.note("%s starts on %s", slot, l.n.name)
	if c.w.model != nil {
		c.w.model.starts(l)
		return
	}
	for _, o := range c.running(l) {
		if o.n == l.n || !l.task.Spec.Pinned() {
			c.w.fail("%s starts on %s, while %s writes to its data on %s", slot, l.n.name, o.task.SlotName(), o.n.name)
		}
	}
	// A node that has not heard of a release yet may still start the task that was given up.
	if t, ok := c.w.group.truth().Task(l.task.ID); !l.task.Spec.Pinned() || !ok || t.Status.State.Terminal() {
		return
	}
	if home := c.homes[slot]; home != nil && home != l.n {
		c.w.fail("%s starts on %s, and its data is on %s", slot, l.n.name, home.name)
	}
	addrs := fmt.Sprint(l.addrs)
	if was := c.addrs[slot]; l.task.ServiceName == "members" && was != "" && was != addrs {
		c.w.fail("%s starts with %s, and had %s", slot, addrs, was)
	}
	c.homes[slot], c.addrs[slot] = l.n, addrs
}

func (c *dataChecks) stops(l *workload) {
	if c == nil || !c.onlyOutages || l.n.fences(l.task) {
		return
	}
	for _, o := range c.running(l) {
		if o.task.Slot == l.task.Slot && l.task.Slot != 0 {
			return
		}
	}
	c.w.fail("%s is stopped on %s, and nothing has replaced it", l.task.SlotName(), l.n.name)
}

// allRun checks that each service has its number of workloads after all outages have ended.
func (c *dataChecks) allRun() {
	truth := c.w.group.truth()
	if err := truth.Check(); err != nil {
		c.w.fail("the managers' state: %v", err)
	}
	for v := range truth.Services() {
		want := int(v.Spec.Replicas)
		if v.Spec.Mode.PerNode() {
			want = len(c.w.nodes)
		}
		if v.Spec.Mode.IsJob() && orchestrator.StatusIn(truth, v).Converged {
			continue
		}
		if got := len(c.running(&workload{task: model.Task{Service: v.ID}})); got != want || !v.Update.Settled() {
			c.w.fail("in the end %s has %d of %d tasks: %s %v", v.Spec.Name, got, want, v.Update.Message,
				orchestrator.StatusIn(truth, v).Problems)
		}
	}
}
