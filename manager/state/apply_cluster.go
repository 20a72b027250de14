package state

import (
	"bytes"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (c CreateCluster) apply(x *tx) *Rejection {
	if x.s.cluster != nil {
		return reject(AlreadyExists, "the cluster %s exists already", model.ShortID(x.s.cluster.v.ID))
	}
	if !model.ValidID(c.Cluster.ID) {
		return reject(InvalidArgument, "%q is not the id of a cluster", c.Cluster.ID)
	}
	if err := c.Cluster.Spec.Validate(); err != nil {
		return invalid(err)
	}
	put(x, c.Cluster)
	x.result.ID = string(c.Cluster.ID)
	return nil
}

func (c UpdateCluster) apply(x *tx) *Rejection {
	if err := c.Spec.Validate(); err != nil {
		return invalid(err)
	}
	v := x.s.cluster.v
	// Refuse the change if the spec is no longer the one that the user has read.
	if specChanged(c.Version, v.SpecUpdated, v.Meta) {
		return reject(FailedPrecondition, "the cluster's settings were changed meanwhile: read them again and repeat the change").because(wire.ReasonVersionChanged).about(v)
	}
	if c.Spec.DataPathPort != v.Spec.DataPathPort {
		return reject(FailedPrecondition, "the data path port is %d for the life of the cluster: it is chosen at init", v.Spec.DataPathPort)
	}
	if r := x.changeEncryption(c.Spec); r != nil {
		return r
	}
	if c.Spec.Encryption.KeyGeneration != v.Spec.Encryption.KeyGeneration {
		v.GossipKeyCreated = time.Time{} // a user asks for new keys, and the zero time makes a new gossip key due
	}
	v.Spec = c.Spec
	put(x, v)
	return nil
}

func (RecordBackup) apply(x *tx) *Rejection {
	v := x.s.cluster.v
	v.LastBackup = x.m.At
	put(x, v)
	return nil
}

// The floor is the lower bound of the managers' memory budget, and is recorded once. That is bookkeeping, so the
// cluster keeps its Meta.
func (c SetBudgetFloor) apply(x *tx) *Rejection {
	if v := x.s.cluster.v; v.BudgetFloor == 0 {
		v.BudgetFloor = c.Bytes
		putAsIs(x, v)
	}
	return nil
}

func (c SetTokens) apply(x *tx) *Rejection {
	for i, t := range c.Tokens {
		if t.Role > model.RoleManager || slices.ContainsFunc(c.Tokens[:i], func(o model.JoinToken) bool { return o.Role == t.Role }) {
			return reject(InvalidArgument, "there is one join token for each role")
		}
	}
	v := x.s.cluster.v
	v.Tokens = c.Tokens
	put(x, v)
	return nil
}

func (c SetGossipKeys) apply(x *tx) *Rejection { return x.putGossipKeys(x.s.cluster.v, c.Keys) }

// putGossipKeys checks keys, and stores the cluster v with them.
func (x *tx) putGossipKeys(v model.Cluster, keys []model.GossipKey) *Rejection {
	for i, k := range keys {
		if len(k.Key) != 32 {
			return reject(InvalidArgument, "gossip key %d has %d octets: 32 are wanted", k.ID, len(k.Key))
		}
		for _, o := range keys[:i] {
			if o.ID == k.ID || bytes.Equal(o.Key, k.Key) {
				return reject(InvalidArgument, "gossip key %d is named twice", k.ID)
			}
		}
	}
	v.GossipKeys = keys
	put(x, v)
	return nil
}
