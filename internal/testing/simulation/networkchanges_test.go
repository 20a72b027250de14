package simulation

import "testing"

// TestNetworkChangesAreSafe shows that a change never protects a network less than both before and after, and ends.
func TestNetworkChangesAreSafe(t *testing.T) {
	inTwoParts(t, RunWithNetworkChanges, few/2, []uint64{90317}) // there, a network closes while nodes are down
}
