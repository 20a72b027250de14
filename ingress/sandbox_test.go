package ingress

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// oneSandbox is a node outside any cluster. It has a sandbox on two local networks, with published ports.
func oneSandbox(ports ...model.PortSpec) model.AssignmentSet {
	set := model.EmptyAssignmentSet()
	set.Self = "local"
	for i, name := range []string{"lan", "dmz"} {
		p := netip.PrefixFrom(netip.AddrFrom4([4]byte{172, 18, byte(i), 0}), 24)
		set.Networks[model.NetworkID(name)] = model.Network{
			ID: model.NetworkID(name), VNI: model.FirstLocalSwitch + model.VNI(i),
			Spec:    model.NetworkSpec{Name: name, Driver: model.DriverBridge, Internal: name == "dmz"},
			Subnets: []model.Subnet{{Prefix: p, Gateway: p.Addr().Next()}},
		}
		addr := netip.AddrFrom4([4]byte{172, 18, byte(i), 2})
		id := model.EndpointID("e-" + name)
		set.Endpoints[id] = model.PeerEndpoint{Desired: model.DesireRunning, State: model.TaskRunning, Endpoint: model.Endpoint{
			ID: id, Network: model.NetworkID(name), Task: "s1", Node: "local", Addrs: []netip.Prefix{netip.PrefixFrom(addr, 24)}, DefaultRoute: i == 0,
		}}
	}
	set.Tasks["s1"] = model.Task{ID: "s1", Node: "local", Desired: model.DesireRunning, Ports: ports, Status: model.TaskStatus{State: model.TaskRunning}}
	return set
}

func published(p uint16, ip string) model.PortSpec {
	s := model.PortSpec{Protocol: model.TCP, Published: p, Target: 80, Mode: model.PublishHost}
	if ip != "" {
		s.HostIP = netip.MustParseAddr(ip)
	}
	return s
}

func TestSandboxPublishesInHostMode(t *testing.T) {
	m := ComputeMesh(oneSandbox(published(8080, ""), published(8081, "127.0.0.1"), published(8082, "0.0.0.0")), gossip.View{})
	want := strings.TrimLeft(`
mesh node 0 vni 0
route 172.18.0.2 local
tcp dport 8080 dnat to { 172.18.0.2:80 } host
daddr 127.0.0.1 tcp dport 8081 dnat to { 172.18.0.2:80 } host
tcp dport 8082 dnat to { 172.18.0.2:80 } host
`, "\n")
	if got := m.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	addr := netip.MustParseAddr("172.18.0.2")
	direct := []Direct{{addr, model.FirstLocalSwitch}, {addr, model.FirstLocalSwitch + 1}}
	if gateways := []netip.Addr{netip.MustParseAddr("172.18.0.1")}; !slices.Equal(m.Direct, direct) || !slices.Equal(m.Gateways, gateways) {
		t.Errorf("direct %v, gateways %v", m.Direct, m.Gateways)
	}
}

func TestStoppedSandboxPublishesNothing(t *testing.T) {
	set := oneSandbox(published(8080, ""))
	task := set.Tasks["s1"]
	task.Status.State = model.TaskShutdown
	set.Tasks["s1"] = task
	if m := ComputeMesh(set, gossip.View{}); len(m.Ports)+len(m.Tasks) != 0 {
		t.Errorf("got %s", m)
	}
}

// The fabric has no route to a macvlan network. Clients connect to the addresses of its members.
func TestMacvlanMemberPublishesNothing(t *testing.T) {
	set := oneSandbox(published(8080, ""))
	n := set.Networks["lan"]
	n.Spec.Driver = model.DriverMacvlan
	set.Networks["lan"] = n
	if m := ComputeMesh(set, gossip.View{}); len(m.Tasks)+len(m.Direct)+len(m.Gateways) != 0 || len(m.Ports) != 1 || len(m.Ports[0].Backends) != 0 {
		t.Errorf("got %s", m)
	}
}

// If two sandboxes claim the same port, only one of them gets it. The managers and the node prevent this, except for
// a moment.
func TestSandboxesDoNotShareAPort(t *testing.T) {
	set := oneSandbox(published(8080, ""))
	set.Tasks["s2"] = model.Task{ID: "s2", Node: "local", Desired: model.DesireRunning, Ports: []model.PortSpec{published(8080, "")}}
	set.Services["web"] = model.Service{ID: "web", Ports: []model.PortSpec{{Protocol: model.TCP, Published: 8080, Target: 81}}}
	for range 20 { // map orders differ
		m := ComputeMesh(set, gossip.View{})
		if len(m.Ports) != 1 || m.Ports[0].Task != "s1" || m.Ports[0].Service != "" || len(m.Ports[0].Backends) != 1 {
			t.Fatalf("got %+v", m.Ports)
		}
	}
}
