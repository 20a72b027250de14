package ingress

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/ingress/affinity"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// balanced is the state of a cluster with the service web. n1 and n2 are in zone a, n3 is in zone b, n4 in none.
type balanced struct{ model.AssignmentSet }

func newBalanced(spec model.ServiceSpec, tasks int) balanced {
	w := balanced{model.EmptyAssignmentSet()}
	for i, labels := range []map[string]string{{"zone": "a"}, {"zone": "a"}, {"zone": "b"}, nil} {
		id := model.NodeID(fmt.Sprint("n", i+1))
		w.Nodes[id] = model.Node{ID: id, Index: uint16(i + 1), Spec: model.NodeSpec{Labels: labels}}
	}
	spec.Name, w.Self = "web", "n1"
	w.Services["web"] = model.Service{
		ID: "web", Spec: spec, Ports: []model.PortSpec{{Published: 80, Target: 80}},
		VIPs: []model.VIP{
			{Network: "app", Addr: netip.MustParseAddr("10.0.9.9")},
			{Network: "app", Addr: netip.MustParseAddr("fd00::9:9")},
		},
	}
	for slot := 1; slot <= tasks; slot++ {
		w.add("web", 0, slot)
	}
	return w
}

// add adds a task at 10.0.VERSION.SLOT. Slots 1 to 4 are on n1 to n4, and so on.
func (w balanced) add(s model.ServiceID, version, slot int) {
	id := fmt.Sprintf("%s.%d.%d", s, slot, version)
	ep := model.PeerEndpoint{Slot: uint32(slot), Desired: model.DesireRunning, State: model.TaskRunning}
	ep.Endpoint = model.Endpoint{
		ID: model.EndpointID(id), Task: model.TaskID(id), Service: s, Network: "app", DefaultRoute: true,
		Node: model.NodeID(fmt.Sprint("n", 1+(slot-1)%4)), Addrs: []netip.Prefix{
			netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(version), byte(slot)}), 16),
			netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfd, 14: byte(version), 15: byte(slot)}), 64),
		},
	}
	w.Endpoints[ep.ID], w.Tasks[ep.Task] = ep, model.Task{ID: ep.Task}
}

func (w balanced) port(on model.NodeID) Port {
	w.Self = on
	return ComputeMesh(w.AssignmentSet, gossip.View{}).Ports[0]
}

func slotOf(a netip.Addr) int { return int(a.As16()[15]) }

func slotsOf(addrs []netip.Addr) (out []int) {
	for _, a := range addrs {
		out = append(out, slotOf(a))
	}
	return out
}

var sticky = model.ServiceSpec{Affinity: model.AffinityClientIP}

func TestAffinityMovesOnlyTheClientsOfANewTask(t *testing.T) {
	for _, c := range []struct {
		tasks       int
		least, most float64 // of a task's share, as a multiple of the mean
	}{{1, 0.95, 1.05}, {5, 0.9, 1.1}, {19, 0.8, 1.2}, {199, 0.3, 1.8}} {
		w := newBalanced(sticky, c.tasks)
		before := w.port("n1").Buckets(false)
		w.add("web", 0, c.tasks+1)
		after, shares := w.port("n3").Buckets(true), make([]int, c.tasks+1)
		for i, slot := range slotsOf(after) {
			shares[slot-1]++
			if slot != slotOf(before[i]) && slot != c.tasks+1 {
				t.Fatalf("%d tasks: bucket %d has moved from %s to %s", c.tasks, i, before[i], after[i])
			}
		}
		mean := affinity.Buckets / float64(len(shares))
		if least, most := float64(slices.Min(shares))/mean, float64(slices.Max(shares))/mean; least < c.least ||
			most > c.most {
			t.Errorf("%d tasks have from %.2f to %.2f of the mean", len(shares), least, most)
		}
	}
}

func TestAffinityFollowsTheSlot(t *testing.T) {
	w := newBalanced(sticky, 5)
	before := slotsOf(w.port("n1").Buckets(false))
	w.add("web", 1, 2)
	both := w.port("n1").Buckets(false)
	if !slices.Equal(slotsOf(both), before) || !slices.Equal(both, w.port("n2").Buckets(false)) {
		t.Error("clients move, or nodes disagree, while a slot has two tasks")
	}
	delete(w.Endpoints, "web.2.0")
	if !slices.Equal(slotsOf(w.port("n1").Buckets(false)), before) {
		t.Error("the new task of a slot has other clients than the old one")
	}
}

func TestAffinityOutlastsALostSession(t *testing.T) {
	w := newBalanced(sticky, 4)
	before, n := w.port("n1").Buckets(false), w.Nodes["n2"]
	n.Status.State = model.NodeDisconnected
	w.Nodes["n2"] = n
	for liveness, stays := range map[gossip.Liveness]bool{gossip.Alive: true, gossip.Suspect: false} {
		view := gossip.View{Nodes: map[model.NodeID]gossip.Liveness{"n2": liveness}}
		if got := slices.Equal(ComputeMesh(w.AssignmentSet, view).Ports[0].Buckets(false), before); got != stays {
			t.Errorf("with liveness %v, the clients stay: %v", liveness, got)
		}
	}
}

func TestASandboxGetsOneTaskByAllWays(t *testing.T) {
	w := newBalanced(sticky, 3)
	for slot := 1; slot < 200; slot += 4 {
		w.add("", 7, slot)
	}
	buckets, used := w.port("n1").Buckets(false), map[int]bool{}
	for id, vips := range ComputeVIPs(w.AssignmentSet, gossip.View{}) {
		want := slotOf(buckets[affinity.Bucket(w.Endpoints[model.EndpointID(id)].Addr(false))])
		for _, v := range vips {
			if got := slotsOf(v.Serving()); !slices.Equal(got, []int{want}) {
				t.Errorf("%s gets slots %v at %s, and %d at the port", id, got, v.Addr, want)
			}
		}
		used[want] = true
	}
	if len(used) != 3 {
		t.Errorf("fifty sandboxes get the slots %v", used)
	}
}

func TestNearTasksComeFirst(t *testing.T) {
	for _, c := range []struct {
		on       model.NodeID
		draining []int
		want     []int
	}{
		{"n1", nil, []int{1, 5}},
		{"n1", []int{1}, []int{5}},
		{"n1", []int{1, 5}, []int{2, 6}},
		{"n1", []int{1, 2, 5, 6}, []int{3, 4}},
		{"n3", []int{3}, []int{1, 2, 4, 5, 6}},
		{"n4", []int{4}, []int{1, 2, 3, 5, 6}},
	} {
		for _, a := range []model.Affinity{model.AffinityNone, model.AffinityClientIP} {
			w := newBalanced(model.ServiceSpec{Prefer: []string{"local", "node.labels.zone"}, Affinity: a}, 6)
			for _, slot := range c.draining {
				ep := w.Endpoints[model.EndpointID(fmt.Sprintf("web.%d.0", slot))]
				ep.Desired = model.DesireDraining
				w.Endpoints[ep.ID] = ep
			}
			w.Self = c.on
			got := map[int]bool{}
			for _, slot := range slotsOf(w.port(c.on).Buckets(false)) {
				got[slot] = true
			}
			if a == model.AffinityNone {
				for _, b := range w.port(c.on).Near(true) {
					got[slotOf(b.Addr)] = true
				}
				vip := NetworkVIPs(w.AssignmentSet, gossip.View{})["app"][0]
				if got := slotsOf(vip.Serving()); !slices.Equal(got, c.want) {
					t.Errorf("%+v: the virtual address leads to %v", c, got)
				}
			}
			if got := slices.Sorted(maps.Keys(got)); !slices.Equal(got, c.want) {
				t.Errorf("%+v, affinity %s: the port leads to %v", c, a, got)
			}
		}
	}
}
