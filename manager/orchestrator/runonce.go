package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// keepRunFor is the time for which users can read the result and the log of a run that has ended.
const keepRunFor = 24 * time.Hour

// planRun plans a job of `service run`. Its only task is never replaced, and stays as the record that the command has
// been started.
func (s *servicePlanner) planRun(slots []*slot) {
	s.rollout = &rollout{} // reconcileSlot needs one, although a run has no rollout
	if len(slots) == 0 {
		s.reconcileSlot(&slot{number: 1}) // creates the task
		return
	}
	sl := slots[0]
	s.giveUpLost(sl, slotStays)
	switch t := sl.tasks[0]; {
	case t.Status.State.Terminal():
		if s.hasPassed(t.Meta.UpdatedAt.Add(keepRunFor)) {
			s.draft.Do(state.RemoveService{ID: s.ID})
		}
	case !t.Wanted(): // it was told to stop, and may still wait for its connections to drain
		s.advanceDrainingTasks(slots)
	case s.onDrainedNode(t) && !hasExitedAndLingers(t): // a run cannot move, so it ends, unless it is ending anyway
		s.stopTask(t)
	case t.Desired == model.DesireReady: // it is held back, and maintainTask starts it when it may run
		s.maintainTask(sl, t)
	}
}
