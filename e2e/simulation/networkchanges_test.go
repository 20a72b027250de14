package simulation

import "testing"

// TestNetworkChangesAreSafe shows that a change never protects a network less than both before and after, and ends.
func TestNetworkChangesAreSafe(t *testing.T) {
	inTwoParts(t, RunWithNetworkChanges, few/2, []uint64{
		90317, // a network closes while nodes are down
		90423, // a plan marked a node as down and switched without it, just after it had come back
		90473, // a task lost its route while its node was down, and its service's update kept it from being displaced

		771353, // a plan gave a task up and stopped it without draining, just after its node had come back
	})
}
