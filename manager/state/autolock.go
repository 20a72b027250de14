package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// SetUnlockKey turns autolock on with a key, or off if Key is empty.
type SetUnlockKey struct{ Key string }

// maxFormerKeys is the number of rotations that a manager may miss and still accept the current key.
const maxFormerKeys = 32

func (c SetUnlockKey) apply(x *tx) *Rejection {
	v := x.s.cluster.v
	if c.Key == v.UnlockKey() {
		return nil
	}
	if slices.Contains(v.UnlockKeys, c.Key) {
		return reject(InvalidArgument, "this unlock key was in use before: make a new one")
	}
	v.Autolock = c.Key != ""
	if v.Autolock {
		v.UnlockKeys = append([]string{c.Key}, v.UnlockKeys[:min(len(v.UnlockKeys), maxFormerKeys)]...)
	}
	put(x, v)
	return nil
}

// isManagerStopped reports whether a node's manager is locked or damaged. The node may be ready, but it does not vote.
func (x *tx) isManagerStopped(n model.Node) bool {
	return x.s.Level() >= AutolockLevel &&
		slices.ContainsFunc(n.Failures, func(f model.PartFailure) bool { return f.Part == model.PartManager })
}
