package records

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

var inShop = Client{Networks: frontAndBack.Networks, Deployment: "shop"}

// withStranger returns a set in which the stack blog has the name db on the network front, with the port 2.
func withStranger() model.AssignmentSet {
	set := model.EmptyAssignmentSet()
	for _, id := range inShop.Networks {
		set.Networks[id] = model.Network{ID: id, Spec: model.NetworkSpec{Name: string(id)}}
	}
	stranger := numbered(2, "blog_db", "front", "db")
	stranger.Spec.Labels[dnsnames.LabelStack] = "blog"
	set.Services[stranger.ID] = stranger
	return set
}

func TestAStacksOwnServiceComesFirst(t *testing.T) {
	for _, network := range inShop.Networks {
		for kind, own := range map[string]model.Service{
			"key":      numbered(1, "shop_db", network, "db"),
			"alias":    numbered(1, "shop_pg", network, "DB", "pg"),
			"fallback": numbered(1, "shop_pg", network, "pg", "db"),
		} {
			set := withStranger()
			set.Services[own.ID] = own
			r := Compute(set, gossip.View{})
			addrs, _ := r.Lookup(inShop, "db")
			qualified, _ := r.Lookup(inShop, "db."+string(network))
			_, hasOwnPort := r.Services(inShop, "_1._tcp.db")
			_, hasOtherPort := r.Services(inShop, "_2._tcp.db")
			stranger, _ := r.Lookup(inShop, "blog_db")
			got := fmt.Sprint(addrs.Addrs, qualified.Addrs, hasOwnPort, hasOtherPort, stranger.Addrs)
			if want := "[10.0.0.1] [10.0.0.1] true false [10.0.0.2]"; got != want {
				t.Errorf("%s on %s: got %s, want %s", kind, network, got, want)
			}

			own.Spec.EndpointMode = model.EndpointDNSRR
			set.Services[own.ID] = own
			if a, known := Compute(set, gossip.View{}).Lookup(inShop, "db"); !known || len(a.Addrs) > 0 {
				t.Errorf("%s on %s, without a task: %v, %t", kind, network, a.Addrs, known)
			}
		}
	}
}

func TestAProjectsOwnContainerComesFirst(t *testing.T) {
	for kind, ep := range map[string]model.PeerEndpoint{
		"name":     {TaskName: "db"},
		"alias":    {Endpoint: model.Endpoint{Aliases: []string{"db"}}},
		"hostname": {Hostname: "db"},
	} {
		for state, want := range map[model.TaskState]string{model.TaskRunning: "[10.0.0.9]", model.TaskComplete: "[]"} {
			set := withStranger()
			set.Tasks["t"] = model.Task{Spec: model.TaskSpec{Labels: map[string]string{dnsnames.LabelProject: "shop"}}}
			ep.ID, ep.Network, ep.Node, ep.Task, ep.State = "e", "back", "n1", "t", state
			ep.Addrs = []netip.Prefix{netip.MustParsePrefix("10.0.0.9/24")}
			set.Endpoints[ep.ID] = ep
			r := Compute(set, gossip.View{})
			if a, known := r.Lookup(inShop, "db"); !known || fmt.Sprint(a.Addrs) != want {
				t.Errorf("%s, %s: got %v, %t, want %s", kind, state, a.Addrs, known, want)
			}
			backFirst := Client{Networks: []model.NetworkID{"back", "front"}}
			if a, _ := r.Lookup(backFirst, "db"); len(a.Addrs) == 0 {
				t.Errorf("%s, %s: it hides a running service from other clients", kind, state)
			}
		}
	}
}
