package planner

import "github.com/swarmnet/swarmnet/manager/state"

// endRootRotation ends a rotation of the root when all nodes that are up have stored the new one.
func endRootRotation(d *state.Draft) {
	c, _ := d.View().Cluster()
	if !c.CA.Rotating() {
		return
	}
	for n := range d.View().Shared().Nodes() {
		if c.CA.Awaits(*n) {
			return
		}
	}
	d.Do(state.EndRootRotation{Stage: c.CA.Stage})
}
