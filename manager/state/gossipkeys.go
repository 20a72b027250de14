package state

import (
	"time"

	"github.com/swarmnet/swarmnet"
)

// A gossip key has three stages: nodes accept it, then they encrypt with it, then they only accept it again. So two
// nodes that are one step apart understand each other. The first key of the list encrypts, and the ids tell the stages
// of the others. A replacement can begin while the previous one is under way.
func (c AdvanceGossipKeys) apply(x *tx) *Rejection {
	v := x.s.cluster.v
	if len(v.GossipKeys) == 0 {
		return reject(FailedPrecondition, "the cluster has no gossip key")
	}
	current := v.GossipKeys[0]
	keys := []swarmnet.GossipKey{current}
	for _, k := range v.GossipKeys {
		if k.ID > keys[0].ID {
			keys = []swarmnet.GossipKey{k, current}
		}
	}
	if len(c.NewKey) > 0 {
		keys = append(keys, swarmnet.GossipKey{ID: keys[0].ID + 1, Key: c.NewKey})
		v.GossipKeyCreated = x.m.At
	}
	return x.putGossipKeys(v, keys)
}

// expireGossipKeys makes a new gossip key due. Below feature level 3 it changes nothing, because one is always due.
func (x *tx) expireGossipKeys() {
	if v := x.s.cluster.v; !v.GossipKeyCreated.IsZero() {
		v.GossipKeyCreated = time.Time{}
		put(x, v)
	}
}
