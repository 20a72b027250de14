package state

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A gossip key passes through three stages: nodes only accept it, then they also encrypt with it, and then they only
// accept it. So two nodes that are one step apart understand each other.
//
// The first key of the list is the one that encrypts. A key with a higher id is in the first stage, and one with a
// lower id in the last. A replacement can begin while the previous one is under way.

// AdvanceGossipKeys drops the keys in the last stage. If there is a newer key than the current one, it takes over.
func (c AdvanceGossipKeys) apply(x *tx) *Rejection {
	v := x.s.cluster.v
	if len(v.GossipKeys) == 0 {
		return reject(FailedPrecondition, "the cluster has no gossip key")
	}
	current := v.GossipKeys[0]
	newest := current
	for _, k := range v.GossipKeys {
		if k.ID > newest.ID {
			newest = k
		}
	}
	keys := []model.GossipKey{newest}
	if newest.ID != current.ID {
		keys = append(keys, current) // it is still accepted
	}
	if len(c.NewKey) > 0 {
		keys = append(keys, model.GossipKey{ID: newest.ID + 1, Key: c.NewKey})
		v.GossipKeyCreated = x.m.At
	}
	return x.putGossipKeys(v, keys)
}

// expireGossipKeys makes a new gossip key due, by clearing GossipKeyCreated. Below model.GossipKeyLevel that time is
// always zero, so nothing changes.
func (x *tx) expireGossipKeys() {
	if v := x.s.cluster.v; !v.GossipKeyCreated.IsZero() {
		v.GossipKeyCreated = time.Time{}
		put(x, v)
	}
}
