package simulation

import "testing"

// TestDevicesAreSafe shows that a missing device makes a task wait, and never start without its data.
func TestDevicesAreSafe(t *testing.T) {
	inTwoParts(t, RunWithDevices, few/2, []uint64{
		624,  // a reader went to its GPU, although its writer could not follow
		1550, // a second release came before any task had started after the first
		1934, // a node was disconnected for a moment, and the refusal of a move gave no advice
		2071, // a constraint kept one slot's volume from following a release

		590504794, // the judge missed that a released slot had returned to its own data, where another could not follow
		997561273, // readers with separate volumes of one name took an empty volume from each other
	})
}
