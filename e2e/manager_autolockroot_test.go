package e2e

import "testing"

// TestE2EUnlockWithoutQuorumAfterBothRotations gives the current key to a manager that has missed a new key and a new
// root. It cannot renew its certificate first, because the quorum needs it.
func TestE2EUnlockWithoutQuorumAfterBothRotations(t *testing.T) {
	slow(t)
	c := up(t)
	c.must("n1", "cluster", "update", "--autolock")
	if err := c.Kill("n3"); err != nil {
		t.Fatal(err)
	}
	c.scriptSays("n1", "swarmnet node ls", "Down")
	key := c.unlockKeyIn(c.must("n1", "cluster", "unlock-key", "--rotate"))
	c.must("n1", "cluster", "ca", "--rotate")
	if err := c.Kill("n2"); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context(), "n3"); err != nil {
		t.Fatal(err)
	}
	c.awaitLockState("n3", "locked manager")
	c.unlock("n3", key)
	c.mustSoon("n3", "network", "create", "-d", "overlay", "later")
}
