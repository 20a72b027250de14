package records

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// TestBookKnowsTheSame checks that a Book has the same names as Compute after any sequence of changes.
func TestBookKnowsTheSame(t *testing.T) {
	stepped := 0
	rapid.Check(t, func(t *rapid.T) {
		pick := func(what string, n int) int { return rapid.IntRange(0, n-1).Draw(t, what) }
		set, view := model.EmptyAssignmentSet(), gossip.View{}
		set.Self = "n1"
		for i, id := range []model.NodeID{"n1", "n2"} {
			set.Nodes[id] = model.Node{ID: id, Index: uint16(i + 1)}
		}
		nets := []model.NetworkID{"app", "db"}
		for i, id := range nets {
			name := []string{"shop_app", "db"}[i]
			set.Networks[id] = model.Network{ID: id, Spec: model.NetworkSpec{Name: name, Driver: model.DriverOverlay}}
		}
		change := func() {
			set.Services, set.Endpoints, view.Endpoints = maps.Clone(set.Services), maps.Clone(set.Endpoints), maps.Clone(view.Endpoints)
			s := pick("service", 4)
			id := model.ServiceID(fmt.Sprint("s", s))
			if s == 3 {
				id = ""
			}
			net := nets[pick("network", 2)]
			if pick("kind", 3) == 0 && id != "" {
				svc := model.Service{ID: id, Spec: model.ServiceSpec{Name: string(id), EndpointMode: model.EndpointMode(pick("mode", 2))}}
				var key []string // the aliases after it are fallbacks
				if pick("in a stack", 2) == 0 {
					key = []string{string(id)}
					svc.Spec.Name = "shop_" + string(id)
					svc.Spec.Labels = map[string]string{dnsnames.LabelStack: "shop"}
				}
				for i := range pick("networks", 3) {
					att := model.NetworkAttachment{Network: nets[i]}
					if pick("aliased", 2) == 0 {
						att.Aliases = append(key, []string{"cache", "s0", "t1", "shop_s0"}[pick("alias", 4)])
					}
					svc.Spec.Networks = append(svc.Spec.Networks, att)
					svc.VIPs = append(svc.VIPs, model.VIP{Network: nets[i], Addr: netip.AddrFrom4([4]byte{10, byte(i), 9, byte(s)})})
				}
				if pick("published", 2) == 0 {
					svc.Ports = []model.PortSpec{{Name: "http", Target: uint16(80 + pick("port", 2))}}
				}
				set.Services[id] = svc
				return
			}
			slot := pick("slot", 3)
			name := fmt.Sprintf("t%d", 10*s+slot)
			ep := model.EndpointID(name + "." + string(net))
			if pick("there", 4) == 0 {
				delete(set.Endpoints, ep)
				return
			}
			p := model.PeerEndpoint{TaskName: name, State: []model.TaskState{model.TaskRunning, model.TaskComplete}[pick("state", 2)], Desired: model.DesireRunning}
			addr := netip.AddrFrom4([4]byte{10, byte(len(net)), byte(pick("addr", 2)), byte(10*s + slot)})
			p.Endpoint = model.Endpoint{ID: ep, Network: net, Task: model.TaskID(name + "-of-some-length"), Service: id, Node: "n2", Addrs: []netip.Prefix{netip.PrefixFrom(addr, 24)}}
			if pick("aliased", 3) == 0 {
				p.Aliases = []string{[]string{"cache", "own"}[pick("alias", 2)]}
			}
			set.Endpoints[ep] = p
			if view.Endpoints == nil {
				view.Endpoints = map[model.EndpointID]gossip.EndpointRow{}
			}
			view.Endpoints[ep] = gossip.EndpointRow{Network: net, Owner: "n2", State: gossip.EndpointState(pick("row", 5))}
		}
		var b Book
		var log changes.Log
		for range 25 {
			change()
			to := log.Next(set, view)
			if _, ok := b.step(to); ok {
				stepped++
			}
			got, want := shown(b.Compute(to)), shown(Compute(set, view))
			if got != want {
				t.Fatalf("got\n%s\nwant\n%s", got, want)
			}
			if differences := b.last.Differences(Compute(set, view)); differences != nil {
				t.Fatal(differences)
			}
		}
	})
	if stepped == 0 {
		t.Error("everything was computed anew each time")
	}
	t.Logf("%d steps", stepped)
}

func shown(r *Records) string {
	out := r.String()
	for _, id := range []model.NetworkID{"app", "db"} {
		for _, name := range slices.Sorted(maps.Keys(r.zones[id].whole().names)) {
			for _, port := range []string{"http", "80", "81"} {
				if servers, known := (match{r.zones[id].find(name), r.zones[id]}).servers(portQuery{port, "tcp"}); known {
					out += fmt.Sprintln(id, port, name, servers)
				}
			}
		}
	}
	return out
}

// A media server has thousands of ports and a task on each node. Each pair of them has an SRV record.
func TestPortsAddNoWorkToTheNames(t *testing.T) {
	allocations := func(ports int) float64 {
		set := model.EmptyAssignmentSet()
		set.Networks["app"] = model.Network{ID: "app", Spec: model.NetworkSpec{Name: "app", Driver: model.DriverOverlay}}
		s := model.Service{ID: "s", Spec: model.ServiceSpec{Name: "media", Networks: []model.NetworkAttachment{{Network: "app"}}}}
		for i := range uint16(ports) {
			s.Ports = append(s.Ports, model.PortSpec{Target: 10_000 + i})
		}
		set.Services[s.ID] = s
		servers, _ := Compute(set, gossip.View{}).Services(Client{Networks: []model.NetworkID{"app"}}, "_10009._tcp.media")
		if want := []Server{{"media.app", 10_009}}; !slices.Equal(servers, want) {
			t.Fatalf("got %v, want %v", servers, want)
		}
		return testing.AllocsPerRun(2, func() { Compute(set, gossip.View{}) })
	}
	if few, many := allocations(10), allocations(10_000); many > 2*few {
		t.Errorf("%v allocations with 10 ports, %v with 10,000", few, many)
	}
}
