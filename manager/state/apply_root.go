package state

import "github.com/swarmnet/swarmnet/model"

// A rotation replaces the root certificate of the cluster. CA.Stage rises by one at its beginning and at its end, so it
// is odd while a rotation is under way. CA.Former has the last few replaced roots. Each has cross-signed the next, so a
// node that was off can follow them to the current root.

func (c BeginRootRotation) apply(x *tx) *Rejection {
	v := x.s.cluster.v
	if v.CA.Rotating() || c.CA.Stage != v.CA.Stage+1 {
		return reject(FailedPrecondition,
			"another rotation of the root is under way: `swarmnet cluster ca --pretty` shows the nodes that it awaits")
	}
	for n := range x.s.Nodes() {
		switch {
		case n.Description.FeatureLevel < model.RootRotationLevel:
			return reject(FailedPrecondition, "node %s has not reported a version of swarmnet that can change its root: "+
				"upgrade and start it, or remove it", n.Name()).about(n)
		case c.CA.Missed(n) > len(c.CA.Former):
			// After this rotation, the former roots would not reach back to the node's root. The message counts only
			// the rotations before this one.
			return reject(FailedPrecondition, "node %s has missed %d rotations of the root, and could not return "+
				"after another: start it, or remove it", n.Name(), v.CA.Missed(n)).about(n)
		}
	}
	v.CA, v.Tokens = c.CA, c.Tokens
	put(x, v)
	// The API has signed the caller's admin certificate again with the new root, for its answer to this request.
	if callerCert, ok := value(&x.s.adminCerts, x.m.Origin.Cert); ok {
		callerCert.Root = c.CA.Digest
		put(x, callerCert)
	}
	return nil
}

// EndRootRotation does nothing if the rotation with that stage has ended already.
func (c EndRootRotation) apply(x *tx) *Rejection {
	if v := x.s.cluster.v; v.CA.Rotating() && v.CA.Stage == c.Stage {
		v.CA.Stage++
		put(x, v)
	}
	return nil
}
