package dispatcher

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// The field is of level 10, and nodes of level 9 follow the gossip tables, which have no reader.
func TestOnlyANodeGetsItsCloudAddress(t *testing.T) {
	n := model.Node{ID: "n1", Description: model.NodeDescription{CloudAddr: netip.MustParseAddr("10.0.0.1")}}
	for reader, want := range map[model.NodeID]bool{"n1": true, "n2": false, "": false} {
		if got := redactNode(n, reader).Description.CloudAddr.IsValid(); got != want {
			t.Errorf("reader %q gets it: %t", reader, got)
		}
	}
}
