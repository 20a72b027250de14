package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// keepRunFor is the time for which users can read the result and the log of a run that has ended.
const keepRunFor = 24 * time.Hour

// runOnce plans a job of `service run`. Its only task is never replaced, and stays as the record that there has been
// one.
func (s *service) runOnce(slots []*slot) {
	s.roll = &rollout{}
	if len(slots) == 0 {
		s.reconcile(&slot{number: 1})
		return
	}
	sl := slots[0]
	s.giveUpLost(sl, false)
	switch t := sl.tasks[0]; {
	case t.Status.State.Terminal():
		if s.reached(t.Meta.UpdatedAt.Add(keepRunFor)) {
			s.d.Do(state.RemoveService{ID: s.ID})
		}
	case !t.Wanted():
		s.endDrained(slots)
	case s.onDrainedNode(t) && !lingers(t):
		s.stop(t)
	case t.Desired == swarmnet.DesireReady:
		s.maintain(sl, t)
	}
}
