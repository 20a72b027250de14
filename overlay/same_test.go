package overlay

import (
	"fmt"
	"net/netip"
	"reflect"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// The desired state does not depend on the order of maps. So the Diff of two runs is empty, and the reconciler does
// nothing.
func TestSameInputsSameDesired(t *testing.T) {
	set := twoNodes()
	for i := range 8 {
		addr := netip.AddrFrom4([4]byte{10, 0, 1, byte(i + 10)})
		id := fmt.Sprint("more", i)
		set.Endpoints[model.EndpointID(id)] = model.PeerEndpoint{Endpoint: model.Endpoint{
			ID: model.EndpointID(id), Network: "app", Task: model.TaskID(id), Node: model.NodeID(fmt.Sprint("n", 1+i%2)),
			MAC: model.MACFor(addr), Addrs: []netip.Prefix{netip.PrefixFrom(addr, 24)}}}
	}
	first := Compute(set, 1500, 0)
	for range 20 {
		if again := Compute(set, 1500, 0); !reflect.DeepEqual(again, first) {
			t.Fatalf("then\n%s\nnow\n%s", first, again)
		}
	}
}
