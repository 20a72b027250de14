package simulation

import "testing"

// TestDevicesAreSafe shows that a missing device makes a task wait, and never start without its data.
func TestDevicesAreSafe(t *testing.T) {
	inTwoParts(t, RunWithDevices, few/2, []uint64{
		624, // a reader went to its GPU, although its writer could not follow
	})
}
