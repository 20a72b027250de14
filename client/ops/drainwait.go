package ops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// drainPeriod is the interval between two checks of a drain. Each reads the tasks of the node and its services.
	drainPeriod = 200 * time.Millisecond
	// drainFailures is the number of failures from which a service's tasks keep failing.
	drainFailures = 3
)

// drainWait follows the slots that ran on a drained node.
type drainWait struct {
	Drain
	w        Waiting
	members  memberNotes
	stall    Stall
	services map[model.ServiceID]*movingService
}

// movingService is the progress of one service.
type movingService struct {
	slots    map[uint32]bool
	failed   map[model.TaskID]bool // nil before the first look
	failures int                   // since then
	begun    bool                  // a successor has got another node
	underway bool                  // an awaited slot has a successor, so the drain does not just wait for its turn
	// failing is the time of the first failure, and served that since which only nodes are awaited.
	failing, served time.Time
	service         Service // at the last look, like tasks
	tasks           []model.Task
}

// WaitForDrain returns when a drained node is empty, and the successors of its tasks serve or have no node. It returns
// an error if successors keep failing, if the drain makes no progress or is called off, or if the node is down with tasks
// that are waited for.
func (c Client) WaitForDrain(ctx context.Context, before Drain, w Waiting) error {
	d := drainWait{Drain: before, w: w, members: newMemberNotes(), services: map[model.ServiceID]*movingService{}}
	d.follow(before.tasks)
	for {
		left, err := poll(ctx, c, c.stillDraining, before)
		if err != nil {
			return err
		}
		d.follow(left)
		var awaited []string
		begun := 0
		for _, id := range slices.Sorted(maps.Keys(d.services)) {
			what, err := d.awaits(ctx, c, id)
			removed := status.Code(err) == codes.NotFound
			moved := err == nil && what == ""
			switch {
			case removed || moved:
				delete(d.services, id)
			case err != nil:
				return err
			case d.services[id].begun: // the others may well wait for it
				awaited = slices.Insert(awaited, begun, what)
				begun++
			default:
				awaited = append(awaited, what)
			}
		}
		if len(left)+len(awaited) == 0 {
			w.End("node " + d.ref + " is empty")
			return nil
		}
		line := fmt.Sprintf("tasks left on %s: %d", d.ref, len(left))
		if len(awaited) > 0 {
			line += "; waiting for " + awaited[0]
		}
		w.Show(line)
		if d.isStalled(ctx, c, line, left) {
			return fmt.Errorf("the drain of node %s has made %s: %s; it continues, and `swarmnet node ps %[1]s` shows "+
				"the tasks", d.ref, c.NoProgress(), line)
		}
		if !wake.Sleep(ctx, drainPeriod) {
			return ctx.Err()
		}
	}
}

// isStalled reports whether the drain has had the same states for the client's limit, and no task is at work.
func (d *drainWait) isStalled(ctx context.Context, c Client, state string, left []model.Task) bool {
	now := time.Now()
	overdue := d.stall.Observe(state, now) - c.Limit()
	if overdue < 0 {
		return false
	}
	final, _ := d.stall.isFinal(now, c.Limit(), func() (bool, error) {
		for _, m := range d.services {
			spec := m.service.Spec
			if overdue < workLimit(spec.Task)+spec.DrainDelay && c.hasWork(ctx, m.service, m.tasks) {
				return true, nil
			}
		}
		stopsInTime := func(t model.Task) bool { return isStopping(t) && overdue < workLimit(t.Spec) }
		return slices.ContainsFunc(c.withoutDownNodes(ctx, left), stopsInTime), nil
	})
	return final
}

// stillDraining returns the tasks that are left on the node, or the reason why they will not stop.
func (c Client) stillDraining(ctx context.Context, d Drain) ([]model.Task, error) {
	n, err := c.GetNode(ctx, d.node)
	if err != nil {
		return nil, err
	}
	left, err := c.tasksLeft(ctx, d.node)
	waitedFor := func(t model.Task) bool { return t.Slot != 0 && t.OnNodeLoss() == model.NodeLossWait }
	switch {
	case err != nil:
		return nil, err
	case n.GetSpec().GetAvailability() != pb.Availability_AVAILABILITY_DRAIN:
		return nil, fmt.Errorf("the drain of node %s was called off: its availability has been changed", d.ref)
	case n.GetStatus().GetState() == pb.NodeState_NODE_STATE_DOWN && slices.ContainsFunc(left, waitedFor):
		return nil, fmt.Errorf("node %s is down, and its tasks may still run: they stop when it returns", d.ref)
	}
	return left, nil
}

// follow adds the slots of running tasks. A drain owes no successor to a service that was broken before.
func (d *drainWait) follow(tasks []model.Task) {
	for _, t := range tasks {
		if t.Slot == 0 || t.Status.State != model.TaskRunning {
			continue
		}
		if d.services[t.Service] == nil {
			d.services[t.Service] = &movingService{slots: map[uint32]bool{}}
		}
		d.services[t.Service].slots[t.Slot] = true
	}
}

// awaits describes what is missing until the followed slots of a service serve, or returns "".
func (d *drainWait) awaits(ctx context.Context, c Client, id model.ServiceID) (string, error) {
	tasks, err := poll(ctx, c, c.Tasks, TaskSource{Service: string(id), withoutSpecs: true})
	if err != nil {
		return "", err
	}
	s, err := poll(ctx, c, c.Service, string(id))
	if err != nil || s.Spec.Mode.IsJob() {
		return "", err
	}
	m := d.services[id]
	m.service, m.tasks = s, tasks
	slot := d.unserved(m, tasks)
	if slot == "" {
		m.served = cmp.Or(m.served, time.Now())
		if !convergence(s).awaitsNodes() || time.Since(m.served) > answerTimeout {
			return "", nil
		}
		return "all nodes to apply " + s.Spec.Name, nil
	}
	for _, p := range convergence(s).memberWaits() {
		if string(p.Node) != d.node {
			continue
		}
		slot = p.Cause.Subject
		if !slices.Contains(d.Members, p.Reason) {
			d.members.tell(d.w, p, time.Now())
		}
	}
	last, enough := m.failure(tasks, time.Now())
	if last == nil {
		return slot, nil
	}
	why := last.SlotName() + " has failed: " + cmp.Or(last.Status.Err, last.Status.Message)
	if !enough {
		return slot + "; " + why, nil
	}
	return "", fmt.Errorf("the drain of node %s is held up, because %s: it goes on when that is fixed; see "+
		"`swarmnet doctor %s`", d.ref, why, s.Spec.Name)
}

// failure returns the last task that has failed during the drain, or nil. enough is set if waiting is of no use. A slow
// start is no reason for that, even after a failure.
func (m *movingService) failure(tasks []model.Task, now time.Time) (last *model.Task, enough bool) {
	known := m.failed
	m.failed = map[model.TaskID]bool{}
	unreplaced := false
	for _, t := range tasks {
		if t.Status.State != model.TaskFailed && t.Status.State != model.TaskRejected && !t.Status.Ailing() {
			continue
		}
		m.failed[t.ID] = true
		if known != nil && !known[t.ID] {
			m.failures++
		}
		unreplaced = unreplaced || (known[t.ID] && m.isHeldUpBy(t, tasks))
		if last == nil || t.Meta.Updated > last.Meta.Updated {
			last = &t
		}
	}
	if m.failures == 0 && !unreplaced {
		return nil, false
	}
	m.failing = cmp.Or(m.failing, now)
	keepsFailing := unreplaced || m.failures >= drainFailures
	return last, keepsFailing && now.Sub(m.failing) >= leastPatience
}

// isHeldUpBy reports whether the drain waits for the slot of a failed task, which gets no other attempt soon. A slot
// that awaits its restart also keeps the others from moving, because it counts against the parallelism.
func (m *movingService) isHeldUpBy(failed model.Task, tasks []model.Task) bool {
	followed := m.slots[failed.Slot]
	succeeds := func(t model.Task) bool { return t.Slot == failed.Slot && t.Meta.Created > failed.Meta.Created }
	if followed && failed.Desired <= model.DesireRunning && !slices.ContainsFunc(tasks, succeeds) {
		return true
	}
	restarted := func(t model.Task) bool {
		hasStarted := t.Desired == model.DesireRunning || t.Status.State == model.TaskComplete
		awaitsDelay := !t.NotBefore.IsZero() && !hasStarted
		return succeeds(t) && !awaitsDelay
	}
	hasLongDelay := m.service.Spec.Task.Restart.Delay >= leastPatience
	return hasLongDelay && (followed || !m.underway) && !slices.ContainsFunc(tasks, restarted)
}

// unserved returns the name of a followed slot whose successor is still to come, or "". It notes those without a node.
func (d *drainWait) unserved(m *movingService, tasks []model.Task) (name string) {
	newest := map[uint32]model.Task{}
	for _, t := range tasks {
		if m.slots[t.Slot] && t.Desired <= model.DesireRunning && t.Meta.Created >= newest[t.Slot].Meta.Created {
			newest[t.Slot] = t
		}
	}
	m.underway = false
	for _, slot := range slices.Sorted(maps.Keys(newest)) {
		t := newest[slot]
		hasMoved := string(t.Node) != d.node
		m.begun = m.begun || hasMoved && t.Node != ""
		// A task that has ended by itself on the node is a matter of its restart policy.
		endedThere := !hasMoved && t.Status.State.Terminal()
		hasRun := t.Status.State == model.TaskRunning || t.Status.State == model.TaskComplete
		switch {
		case t.Status.HeldUp() && !d.noted[t.SlotName()]:
			d.noted[t.SlotName()] = true
			d.w.Note(stopNote(t.SlotName(), t.Status.Message))
		case t.Status.HeldUp(), endedThere, hasMoved && hasRun:
		case followsSuccess(t, tasks):
		default:
			name = cmp.Or(name, t.SlotName())
			m.underway = m.underway || hasMoved
		}
	}
	return name
}

// followsSuccess reports whether a task waits for the next round of periodic work.
func followsSuccess(next model.Task, tasks []model.Task) bool {
	return !next.NotBefore.IsZero() && slices.ContainsFunc(tasks, func(t model.Task) bool {
		return t.Slot == next.Slot && t.Status.State == model.TaskComplete
	})
}
