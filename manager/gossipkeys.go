package manager

import (
	"crypto/rand"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// gossipKeyPause is the time that nodes get for one step of a replacement. The keys of a removed node are refused
	// after two pauses, or at most three if a replacement was under way. No node can delay this.
	gossipKeyPause = 2500 * time.Millisecond
)

// gossipKeySchedule decides when the leader advances the gossip keys. It is not a planner, because keys are random. It
// times the pauses on the leader's own clock, so a new leader gives the nodes a whole pause to reconnect.
type gossipKeySchedule struct {
	keys  []model.GossipKey
	since time.Time // when this leader first saw keys
}

// next returns the next step if it is due, and otherwise its time. Both are zero if the cluster has no keys.
func (g *gossipKeySchedule) next(view *state.State, now time.Time) (state.Command, time.Time) {
	c, _ := view.Cluster()
	if len(c.GossipKeys) == 0 {
		return nil, time.Time{}
	}
	if !slices.EqualFunc(g.keys, c.GossipKeys, func(a, b model.GossipKey) bool { return a.ID == b.ID }) {
		g.keys, g.since = c.GossipKeys, now
	}
	expiry := gossipKeyExpiry(view, now)
	due := expiry
	if len(c.GossipKeys) > 1 {
		due = g.since.Add(gossipKeyPause)
	}
	if due.After(now) {
		return nil, due
	}
	var step state.AdvanceGossipKeys
	if !expiry.After(now) {
		step.NewKey = make([]byte, 32)
		rand.Read(step.NewKey) // never fails: crypto/rand ends the process instead
	}
	return step, time.Time{}
}

// gossipKeyExpiry returns the time at which a new key is due.
func gossipKeyExpiry(view *state.State, now time.Time) time.Time {
	c, _ := view.Cluster()
	lifetime := c.Spec.Encryption.WithDefaults().KeyLifetime
	if c.GossipKeyCreated.IsZero() || c.GossipKeyCreated.Sub(now) > lifetime { // or a clock was far ahead
		return now
	}
	return c.GossipKeyCreated.Add(lifetime)
}
