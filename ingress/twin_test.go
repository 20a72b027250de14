package ingress

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// The ports of a service with an encrypted network lead to its tasks over the twin, or not at all.
func TestPortsOfAnEncryptedServiceNeedTheTwin(t *testing.T) {
	for _, c := range []struct {
		name          string
		cannotEncrypt model.NodeID
		tunnelDownTo  model.NodeID
		want          []uint16 // the nodes of the backends
	}{
		{name: "all encrypt", want: []uint16{2, 3}},
		{name: "this node cannot", cannotEncrypt: "n1"},
		{name: "a task's node cannot", cannotEncrypt: "n2", want: []uint16{3}},
		{name: "a tunnel is down", tunnelDownTo: "n3", want: []uint16{2}},
	} {
		w := newWorld()
		w.set.Self = w.node(1)
		w.set.Cluster.Encryption.Port = model.DefaultEncryptionPort
		w.set.Services["web"] = model.Service{
			ID: "web", Ports: []model.PortSpec{{Published: 80, Target: 80}},
			Spec: model.ServiceSpec{Networks: []model.NetworkAttachment{{Network: "app"}, {Network: "secret"}}},
		}
		if c.cannotEncrypt != w.set.Self { // the managers send the network to no other node
			w.set.Networks["secret"] = model.Network{ID: "secret", Spec: model.NetworkSpec{Encrypted: true}, Encrypted: true}
		}
		w.task("web2", "web", 2, map[model.NetworkID]string{"app": "10.1.0.2"}, "app")
		w.task("web3", "web", 3, map[model.NetworkID]string{"app": "10.1.0.3"}, "app")
		for id, n := range w.set.Nodes {
			n.Description.VTEP = netip.AddrFrom4([4]byte{192, 0, 2, byte(n.Index)})
			if id != c.cannotEncrypt {
				n.Description.WireGuard, n.Description.WireGuardPubKey = "kernel", make([]byte, 32)
			}
			w.set.Nodes[id] = n
		}
		w.view.Unreached = map[gossip.Way]bool{{Node: c.tunnelDownTo, Encrypted: true}: true}

		m := ComputeMesh(w.set, w.view)
		var got []uint16
		for _, b := range m.Ports[0].Backends {
			got = append(got, b.Node)
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: the backends are on the nodes %v, want %v", c.name, got, c.want)
		}
		for _, task := range m.Tasks {
			if !task.Twin || !m.Twin {
				t.Errorf("%s: %s is reached in plain text", c.name, task.Addr)
			}
		}
	}
}
