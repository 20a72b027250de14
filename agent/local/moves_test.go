package local

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// moves is a sandbox that joins and leaves networks of its node and of the cluster. It includes the endpoints that
// the managers have allocated.
type moves struct {
	State
	cluster model.AssignmentSet
}

const mover = model.TaskID("id-box")

func newMoves(t *testing.T) moves {
	w := newWorld(t)
	w.network("a", "")
	w.network("c", "")
	m := moves{cluster: NoCluster("h")}
	self := m.cluster.Nodes[NoClusterNode]
	self.Description.VTEP = addr("192.0.2.1")
	m.cluster.Nodes[NoClusterNode] = self
	for i, name := range []string{"b", "d"} {
		id := model.NetworkID("net-" + name)
		subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 9, byte(i), 0}), 24)
		m.cluster.Networks[id] = model.Network{
			ID: id, Spec: model.NetworkSpec{Name: name, Driver: model.DriverOverlay, Attachable: true},
			VNI: model.FirstVNI + model.VNI(i), Subnets: []model.Subnet{{Prefix: subnet, Gateway: subnet.Addr().Next()}},
		}
		w.env.Cluster = append(w.env.Cluster, m.cluster.Networks[id])
	}
	w.run("box", on("none"))
	m.State = w.State
	return m
}

func (m moves) env() Env {
	e := env()
	e.Cluster = slices.Collect(maps.Values(m.cluster.Networks))
	return e
}

// hold adds or removes an endpoint that the managers have allocated on a network of the cluster.
func (m moves) hold(n model.NetworkID, held bool) moves {
	m.cluster.Endpoints = maps.Clone(m.cluster.Endpoints)
	id := model.EndpointID("ep-" + n)
	delete(m.cluster.Endpoints, id)
	if held {
		addr := netip.PrefixFrom(m.cluster.Networks[n].Subnets[0].Gateway.Next(), 24)
		m.cluster.Endpoints[id] = model.PeerEndpoint{Endpoint: model.Endpoint{
			ID: id, Network: n, Task: mover, Node: m.cluster.Self, Addrs: []netip.Prefix{addr}, MAC: model.MACFor(addr.Addr()),
		}}
	}
	return m
}

// move connects the sandbox to a network or disconnects it. It returns all intermediate states in the order in which
// the daemon creates them.
func (m moves) move(t *testing.T, n model.NetworkID, join bool) (way []moves) {
	_, spans := m.cluster.Networks[n]
	if spans && join {
		m = m.hold(n, true)
		way = append(way, m)
	}
	var err error
	if join {
		m.State, _, err = m.Connect(string(mover), model.NetworkAttachment{Network: n}, m.env())
	} else {
		m.State, _, err = m.Disconnect(string(mover), string(n), m.env())
	}
	if err != nil {
		t.Fatal(err)
	}
	way = append(way, m)
	if spans && !join {
		way = append(way, m.hold(n, false))
	}
	return way
}

// interfaces returns the interfaces of the sandbox by network.
func (m moves) interfaces(t *testing.T) map[model.NetworkID]overlay.Interface {
	f := m.Fragment(t0)
	s := desired.Compute(Merge(m.cluster, f), gossip.View{}, desired.Local{UnderlayMTU: 1500, Stacks: f.Stacks})
	if len(s.Tasks) != 1 || !s.Tasks[0].Ready {
		t.Fatalf("the sandbox is not ready: %+v", s.Tasks)
	}
	out := map[model.NetworkID]overlay.Interface{}
	for i, ifc := range s.Tasks[0].Sandbox.Interfaces {
		out[s.Tasks[0].Endpoints[i].Network] = ifc
	}
	return out
}

// The sandbox joins and leaves two networks of each kind in every order. At each moment, the interfaces on all other
// networks keep their names and addresses, no two interfaces have the same name, and the default route uses the first
// network by name.
func TestEachOrderOfJoiningAndLeaving(t *testing.T) {
	networks := []model.NetworkID{"net-a", "net-b", "net-c", "net-d"}
	seen := map[string]bool{}
	var explore func(m moves, steps []string)
	explore = func(m moves, steps []string) {
		before := m.interfaces(t)
		names := map[model.NetworkID]string{}
		for n, ifc := range before {
			names[n] = ifc.Name
		}
		key := fmt.Sprint(names)
		if seen[key] {
			return
		}
		seen[key] = true
		for _, n := range networks {
			_, on := before[n]
			steps := append(slices.Clip(steps), fmt.Sprintf("%s %t", n, !on))
			next := m
			for _, next = range m.move(t, n, !on) {
				used := map[string]bool{}
				after := next.interfaces(t)
				first := slices.Min(append(slices.Collect(maps.Keys(after)), "none"))
				for id, ifc := range after {
					was, stays := before[id]
					same := ifc.Name == was.Name && ifc.MAC == was.MAC && slices.Equal(ifc.Addrs, was.Addrs) && slices.Equal(ifc.Via, was.Via)
					if stays && !same || used[ifc.Name] || (len(ifc.DefaultVia) > 0) != (id == first) {
						t.Fatalf("%s: on %s it has %+v, before the last step %+v", strings.Join(steps, ", "), id, ifc, was)
					}
					used[ifc.Name] = true
				}
				for id := range before {
					if _, still := after[id]; !still && id != n {
						t.Fatalf("%s: it lost %s", strings.Join(steps, ", "), id)
					}
				}
			}
			explore(next, steps)
		}
	}
	explore(newMoves(t), nil)
	if len(seen) < 100 {
		t.Errorf("only %d arrangements of interfaces were seen", len(seen))
	}
}
