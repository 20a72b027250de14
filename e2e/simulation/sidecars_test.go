package simulation

import (
	"testing"
)

// TestSidecarsAreSafe shows that no task leaves its data to join a network, and that the advice unites a group.
func TestSidecarsAreSafe(t *testing.T) {
	inTwoParts(t, RunWithSidecars, few/4, []uint64{
		95, // the advised moves took a volume to the owner and back

		225250963, // a node came back between the advice and the command
		225250968, // scaling the owner gave its sidecar an empty volume, without a warning
		658611283, // the model did not hear the warning of the last update, which removed a constraint
		658611450, // an advised move would have brought a second volume of one name, so another went back and forth
		658611900, // two kinds of advice chose different nodes for a group, and moved a volume back and forth
		658612841, // a release did not say that another service keeps its separate volume
		642388054, // a sandbox first wrote a volume just as the managers placed its first service
	})
}
