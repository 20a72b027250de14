package overlay

import (
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// While a network has two VXLAN devices, only one sends multicast, and no frame passes from one to the other. Otherwise
// members would get packets twice, and two nodes in different steps would pass them around for ever.
func TestOnlyOneDeviceOfASwitchingNetworkSends(t *testing.T) {
	set := twoNodes()
	set.Cluster.Encryption = model.Encryption{}.WithDefaults()
	for id, n := range set.Nodes {
		n.Description.WireGuardPubKey = make([]byte, 32)
		set.Nodes[id] = n
	}
	app := set.Networks["app"]
	app.Spec.Multicast, app.Switching = true, true
	var steps [][]Object
	for _, app.Encrypted = range []bool{false, true} {
		set.Networks["app"] = app
		objects := slices.DeleteFunc(Compute(set, 1500, 0).Objects(), func(o Object) bool { return o.VNI != app.VNI })
		senders := 0
		for _, o := range objects {
			sends := o.Kind == KindPort || o.Kind == KindFDB && o.MAC.IsZero()
			if sends {
				senders++
			}
			if sends && o.Encrypted != app.Encrypted || o.Kind == KindDevices && !o.Isolated {
				t.Errorf("encrypted=%v: %s", app.Encrypted, o)
			}
		}
		if senders != 2 {
			t.Errorf("encrypted=%v: %d entries lead to the other node, want one for its task and one for multicast",
				app.Encrypted, senders)
		}
		steps = append(steps, objects)
	}
	for _, op := range Diff(steps[0], steps[1]) {
		if op.Kind != KindPort && op.Kind != KindFDB {
			t.Errorf("the switch itself changes more than entries: %s", op)
		}
	}
}
