package state

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// waiting returns a state in which one wait of each protecting kind has begun at epoch, and their ends.
func waiting(t *testing.T, level uint32) (*State, func(*State) map[string]time.Time) {
	task := id[model.TaskID]("task")
	s := apply(t, restored(t, RecoverConfig{Level: level}),
		SetDesired{Task: task, Desired: model.DesireDraining},
		RemoveAttachment{Sandbox: id[model.TaskID]("old"), Node: oldManager})
	return s, func(s *State) map[string]time.Time {
		node, _ := s.Node(oldWorker)
		network, _ := s.Network(openNet)
		rest, _ := s.SubnetBusy(openNet, network.Subnets[0])
		return map[string]time.Time{
			"absence": node.Status.Since, "awaited": node.Status.Awaited, "restore": s.recovery().Due,
			"drain": s.Shared().Task(task).BalancedAt, "rest": rest,
		}
	}
}

func TestWaitsKeepTheirLengthWhenTheClockJumps(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, level := range []uint32{clockLevel - 1, clockLevel} {
		s, times := waiting(t, level)
		before, at := times(s), epoch
		for _, step := range []time.Duration{time.Minute, year, -2 * year, -time.Second} {
			at = at.Add(step)
			b, err := DecodeBatch(Restamp(nil, Batch{At: at, ClockStep: step, Level: level}))
			if err != nil {
				t.Fatal(err)
			}
			s, _, _, _ = ApplyBatch(s, b, [16]byte{1}) // a repeated proposal may carry a step, too
			s = reread(t, s)
			for name, got := range times(s) {
				want := before[name]
				if level == clockLevel {
					want = want.Add(at.Sub(epoch))
				}
				if !got.Equal(want) {
					t.Errorf("level %d, step %v: %s has %v instead of %v", level, step, name, got, want)
				}
			}
		}
	}
}

func TestBackupFromTheFutureWaitsNoLonger(t *testing.T) {
	s, times := waiting(t, clockLevel)
	now := epoch.AddDate(-1, 0, 0)
	next, err := s.Recover(RecoverConfig{At: now, Node: model.Node{ID: newManager}})
	if err != nil {
		t.Fatal(err)
	}
	for name, got := range times(next.State) {
		if got.Sub(now) > time.Hour {
			t.Errorf("%s has %v", name, got)
		}
	}
}
