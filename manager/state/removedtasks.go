package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Old tasks are deleted, but two facts must outlast them. A restart policy allows only so many attempts within its
// window, so another task of the slot takes over the count, in Task.Attempts. A job must not repeat a finished slot, so
// Service.Finished records those. Both exist from the feature level model.CountingLevel on.

// restartWindowParts bounds the entries of Task.Attempts. Above that number, the restart window is divided into as many
// parts. The attempts within a part share one entry, with the time of the last. So an attempt may count a little too
// long, but a slot never gets more restarts than allowed.
const restartWindowParts = 64

// Counting reports whether the change only records the result of a deleted task, in Task.Attempts or Service.Finished.
// Such a change is bookkeeping.
func (c Change) Counting() bool {
	switch after := c.After.(type) {
	case model.Task:
		before, ok := c.Before.(model.Task)
		return ok && !slices.Equal(before.Attempts, after.Attempts)
	case model.Service:
		before, ok := c.Before.(model.Service)
		return ok && before.SpecVersion == after.SpecVersion && !slices.Equal(before.Finished, after.Finished)
	}
	return false
}

// countRemovedTask records the result of a task that was just deleted, unless its slot is being removed.
func (x *tx) countRemovedTask(t model.Task) {
	v, ok := x.s.Service(t.Service)
	if !ok || x.s.Level() < model.CountingLevel || t.Desired == model.DesireRemove {
		return
	}
	if t.Desired > model.DesireRunning { // it was replaced or stopped, so its result is not that of the slot
		x.handOverAttempts(t)
		return
	}
	// The job may have been restarted or scaled down since the planner proposed the deletion.
	ofCurrentRun := t.SpecVersion >= v.Update.SpecVersion && t.Slot <= v.Spec.Replicas
	if v.Spec.Mode == model.ReplicatedJob && ofCurrentRun && t.Status.State.Terminal() {
		failed := t.Status.State != model.TaskComplete
		v.Finished = withFinished(v.Finished, t.Slot, failed)
		putAsIs(x, v)
	}
}

// handOverAttempts adds the restart attempts of a deleted task to the oldest task with the same slot and spec.
func (x *tx) handOverAttempts(t model.Task) {
	attempts := t.CountedAttempts(x.m.At)
	if len(attempts) == 0 || t.Spec.Restart.MaxAttempts == 0 {
		return
	}
	var oldest *model.Task
	for o := range x.s.Shared().TasksBeside(&t) {
		sameVersionAndStays := o.SpecVersion == t.SpecVersion && o.Desired != model.DesireRemove
		if sameVersionAndStays && (oldest == nil || o.Meta.Created < oldest.Meta.Created) {
			oldest = o
		}
	}
	if oldest != nil {
		receiver := *oldest
		receiver.Attempts = mergeAttempts(append(attempts, receiver.Attempts...), t.Spec.Restart.Window)
		putAsIs(x, receiver) // keep its Meta.UpdatedAt, which serves as the time of its end
	}
}

// mergeAttempts shortens a list of restart attempts: see restartWindowParts. Without a window, one entry has them all.
func mergeAttempts(all []model.Attempts, window time.Duration) (out []model.Attempts) {
	if window != 0 && len(all) <= restartWindowParts {
		return all
	}
	slices.SortStableFunc(all, func(a, b model.Attempts) int { return a.Last.Compare(b.Last) })
	part := func(a model.Attempts) time.Time { return a.Last.Truncate(window / restartWindowParts) }
	for _, a := range all {
		if last := len(out) - 1; last >= 0 && (window == 0 || part(out[last]).Equal(part(a))) {
			a.Count += out[last].Count
			out = out[:last]
		}
		out = append(out, a)
	}
	return out
}

// withFinished returns a copy of all with one more slot. It joins adjacent ranges with the same result.
func withFinished(all []model.FinishedSlots, slot uint32, failed bool) []model.FinishedSlots {
	i, _ := slices.BinarySearchFunc(all, slot, func(f model.FinishedSlots, slot uint32) int {
		return cmp.Compare(f.Last, slot)
	})
	before, after := all[:i], all[i:]
	if len(after) > 0 && after[0].First <= slot {
		return all
	}
	f := model.FinishedSlots{First: slot, Last: slot, Failed: failed}
	if i > 0 && before[i-1].Last == slot-1 && before[i-1].Failed == failed {
		f.First, before = before[i-1].First, before[:i-1]
	}
	if len(after) > 0 && after[0].First == slot+1 && after[0].Failed == failed {
		f.Last, after = after[0].Last, after[1:]
	}
	return slices.Concat(before, []model.FinishedSlots{f}, after)
}

// finishedUpTo returns a copy of all without the slots above last.
func finishedUpTo(all []model.FinishedSlots, last uint32) (out []model.FinishedSlots) {
	for _, f := range all {
		if f.First <= last {
			f.Last = min(f.Last, last)
			out = append(out, f)
		}
	}
	return out
}
