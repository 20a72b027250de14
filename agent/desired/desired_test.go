package desired

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

func network(id model.NetworkID, vni model.VNI, prefix, gateway string) model.Network {
	n := model.Network{ID: id, VNI: vni, Spec: model.NetworkSpec{Name: string(id), Driver: model.DriverOverlay, Internal: gateway == ""}}
	sub := model.Subnet{Prefix: netip.MustParsePrefix(prefix)}
	if gateway != "" {
		sub.Gateway = netip.MustParseAddr(gateway)
	}
	n.Subnets = []model.Subnet{sub}
	return n
}

func endpoint(id model.EndpointID, t model.TaskID, n model.NetworkID, node model.NodeID, addr string, gw bool) model.PeerEndpoint {
	p := netip.MustParsePrefix(addr)
	return model.PeerEndpoint{Endpoint: model.Endpoint{
		ID: id, Task: t, Network: n, Node: node, MAC: model.MACFor(p.Addr()), Addrs: []netip.Prefix{p}, DefaultRoute: gw,
	}}
}

// example returns a set with tasks a and b on n1, and task c on n2. Task a is on two networks. The endpoint of task b
// on db does not exist yet.
func example() model.AssignmentSet {
	set := model.EmptyAssignmentSet()
	set.Revision, set.Self = 7, "n1"
	set.Cluster.DataPathPort = 4789
	for i, id := range []model.NodeID{"n1", "n2"} {
		vtep := netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
		set.Nodes[id] = model.Node{ID: id, Index: uint16(i + 1), Description: model.NodeDescription{VTEP: vtep}}
	}
	set.Networks["db"] = network("db", 4098, "10.0.2.0/24", "")
	set.Networks["app"] = network("app", 4097, "10.0.1.0/24", "10.0.1.1")
	for _, ep := range []model.PeerEndpoint{
		endpoint("1", "a", "app", "n1", "10.0.1.10/24", true),
		endpoint("2", "a", "db", "n1", "10.0.2.10/24", false),
		endpoint("3", "b", "app", "n1", "10.0.1.11/24", true),
		endpoint("4", "c", "app", "n2", "10.0.1.12/24", true),
	} {
		set.Endpoints[ep.ID] = ep
	}
	both := []model.NetworkAttachment{{Network: "db"}, {Network: "app"}}
	set.Tasks["a"] = model.Task{ID: "a", Node: "n1", Networks: both, Desired: model.DesireRunning}
	set.Tasks["b"] = model.Task{ID: "b", Node: "n1", Networks: both, Desired: model.DesireRunning}
	return set
}

func show(s NodeState) string {
	var b strings.Builder
	for _, t := range s.Tasks {
		fmt.Fprintf(&b, "task %s ready=%t\n", t.ID, t.Ready)
		for _, i := range t.Sandbox.Interfaces {
			fmt.Fprintf(&b, "  %s vni=%s mac=%s addr=%s mtu=%d via=%s\n", i.Name, i.VNI, i.MAC, i.Addrs, i.MTU, i.DefaultVia)
		}
	}
	return b.String()
}

func TestSandboxes(t *testing.T) {
	got := show(Compute(example(), gossip.View{}, Local{UnderlayMTU: 1500}))
	want := `task a ready=true
  eth0 vni=4098 mac=02:42:0a:00:02:0a addr=[10.0.2.10/24] mtu=1450 via=[]
  eth1 vni=4097 mac=02:42:0a:00:01:0a addr=[10.0.1.10/24] mtu=1450 via=[10.0.1.1]
task b ready=false
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// Names are resolved on overlay networks first, then by gateway priority, then by the name of the network.
func TestLookupOrder(t *testing.T) {
	set := example()
	for _, name := range []string{"one", "two", "three"} {
		id := model.NetworkID(name)
		set.Networks[id] = model.Network{ID: id, Spec: model.NetworkSpec{Name: name, Driver: model.DriverBridge}}
	}
	a := set.Tasks["a"]
	for _, n := range []model.NetworkAttachment{{Network: "two"}, {Network: "one"}, {Network: "three", EndpointSettings: model.EndpointSettings{GatewayPriority: 1}}} {
		a.Networks = append([]model.NetworkAttachment{n}, a.Networks...)
	}
	set.Tasks["a"] = a
	got := Compute(set, gossip.View{}, Local{UnderlayMTU: 1500}).Tasks[0].Lookup
	if want := []model.NetworkID{"app", "db", "three", "one", "two"}; !slices.Equal(got, want) {
		t.Errorf("names are looked for on %v, not %v", got, want)
	}
}

func TestSameInputsSameState(t *testing.T) {
	first := Compute(example(), gossip.View{}, Local{UnderlayMTU: 1500})
	for range 20 { // maps have random orders
		if again := Compute(example(), gossip.View{}, Local{UnderlayMTU: 1500}); !reflect.DeepEqual(first, again) {
			t.Fatalf("got\n%+v\nthen\n%+v", first, again)
		}
	}
}

func TestEmptySet(t *testing.T) {
	if s := Compute(model.EmptyAssignmentSet(), gossip.View{}, Local{}); len(s.Tasks)+len(s.Overlay.Networks) != 0 {
		t.Errorf("%+v", s)
	}
}
