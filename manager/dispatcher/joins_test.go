package dispatcher

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// timeline is a backend whose state changes after each step of time.
type timeline struct {
	Backend
	states []*state.State
	began  time.Time
	step   time.Duration
}

func (l timeline) passed() int { return int(time.Since(l.began) / l.step) }

func (l timeline) View() *state.State { return l.states[min(l.passed(), len(l.states)-1)] }

func (l timeline) Changed() <-chan struct{} {
	changed := make(chan struct{})
	if next := l.passed() + 1; next < len(l.states) {
		time.AfterFunc(time.Until(l.began.Add(time.Duration(next)*l.step)), func() { close(changed) })
	}
	return changed
}

func TestOnlyJoinsOfALargeClusterAreCollected(t *testing.T) {
	const step, quiet = 100 * time.Millisecond, minNodesToCollectJoins * quietPeriodPerNode
	for _, c := range []struct {
		nodes   int
		changes string // j: a join; l: an old node is lost; n: a network; a: an acknowledgement
		want    time.Duration
	}{
		{minNodesToCollectJoins - 1, "j", 0},
		{minNodesToCollectJoins, "j", quiet},
		{minNodesToCollectJoins, "jaj", 2*step + quiet},
		{minNodesToCollectJoins, "jjjjjjjjjjjjjjj", waitLimitInPeriods * quiet},
		{minNodesToCollectJoins, "jl", step},
		{minNodesToCollectJoins, "jn", step},
		{minNodesToCollectJoins, "a", 0},
	} {
		var names []string
		for i := range c.nodes {
			names = append(names, fmt.Sprint("n", i))
		}
		w, old := newWorld(t, names...), id[model.NodeID]("n1")
		last, line := w.s, timeline{step: step}
		for i, change := range c.changes {
			switch change {
			case 'j':
				w.do(state.CreateNode{Node: model.Node{ID: id[model.NodeID](fmt.Sprint("new", i))}})
			case 'l':
				w.do(state.CloseSession{Node: old, Manager: old, Epoch: 1})
			case 'n':
				w.network("app", 1, false)
			case 'a':
				w.do(state.Acknowledge{Node: old, Epoch: 1, Revision: last.Revision()})
			}
			line.states = append(line.states, w.s)
		}
		synctest.Test(t, func(t *testing.T) {
			line.began = time.Now()
			collectJoins(t.Context(), line, last)
			if got := time.Since(line.began); got != c.want {
				t.Errorf("%+v: the round begins after %v", c, got)
			}
		})
	}
}
