package records

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// withServices returns a set in which each network has its id as its name.
func withServices(networks []model.NetworkID, services ...model.Service) model.AssignmentSet {
	set := model.EmptyAssignmentSet()
	for _, id := range networks {
		set.Networks[id] = model.Network{ID: id, Spec: model.NetworkSpec{Name: string(id)}}
	}
	for _, s := range services {
		set.Services[s.ID] = s
	}
	return set
}

func inStack(stack string, s model.Service) model.Service {
	s.Spec.Labels = map[string]string{dnsnames.LabelStack: stack}
	return s
}

func TestAServicesOwnNameWins(t *testing.T) {
	proxy := Client{Networks: []model.NetworkID{"blog_default", "back"}, Deployment: "proxy"}
	names := []string{"Shop_Web", "tasks.shop_web", "shop_web.back", "tasks.shop_web.back"}
	container := func(set model.AssignmentSet, network model.NetworkID, ep model.PeerEndpoint) {
		ep.ID, ep.Network, ep.Node, ep.Task, ep.State = "e", network, "n1", "t", model.TaskRunning
		ep.Addrs = []netip.Prefix{netip.MustParsePrefix("10.0.0.9/24")}
		set.Endpoints[ep.ID] = ep
	}
	for kind, add := range map[string]func(model.AssignmentSet, model.NetworkID, string){
		"alias": func(set model.AssignmentSet, network model.NetworkID, name string) {
			set.Services["blog_x"] = inStack("blog", numbered(2, "blog_x", network, name, "x"))
		},
		"key": func(set model.AssignmentSet, network model.NetworkID, name string) {
			set.Services[model.ServiceID("blog_"+name)] = inStack("blog", numbered(2, "blog_"+name, network, name))
		},
		"container": func(set model.AssignmentSet, network model.NetworkID, name string) {
			container(set, network, model.PeerEndpoint{TaskName: name})
		},
		"container's alias": func(set model.AssignmentSet, network model.NetworkID, name string) {
			container(set, network, model.PeerEndpoint{Endpoint: model.Endpoint{Aliases: []string{name}}})
		},
		"hostname": func(set model.AssignmentSet, network model.NetworkID, name string) {
			container(set, network, model.PeerEndpoint{Hostname: name})
		},
	} {
		for _, network := range proxy.Networks {
			for _, name := range names {
				set := withServices(proxy.Networks, numbered(1, "shop_WEB", "back", "WEB"))
				add(set, network, name)
				r := Compute(set, gossip.View{})
				var got [][]netip.Addr
				for _, asked := range append([]string{"shop_web"}, names[1:]...) {
					a, _ := r.Lookup(proxy, asked)
					got = append(got, a.Addrs)
				}
				_, hasOtherPort := r.Services(proxy, "_2._tcp.shop_web")
				if fmt.Sprint(got) != "[[10.0.0.1] [] [10.0.0.1] []]" || hasOtherPort {
					t.Errorf("%s %s on %s: got %v, and the other's port: %t", kind, name, network, got, hasOtherPort)
				}
			}
		}
	}
}

func TestAStacksKeyBesideAServiceOfThatName(t *testing.T) {
	const ofShop, unrelated = "[10.0.0.1]", "[10.0.0.2]"
	for name, tc := range map[string]struct {
		client Client
		keyOn  model.NetworkID
		want   string
	}{
		"a member of the stack":         {Client{[]model.NetworkID{"shared", "shop_default"}, "shop"}, "shop_default", ofShop},
		"a member on a shared network":  {Client{[]model.NetworkID{"shared"}, "shop"}, "shared", ofShop},
		"a guest of the stack":          {Client{[]model.NetworkID{"shop_default", "shared"}, ""}, "shop_default", ofShop},
		"a guest with the other first":  {Client{[]model.NetworkID{"shared", "shop_default"}, ""}, "shop_default", unrelated},
		"a stranger":                    {Client{[]model.NetworkID{"shared"}, ""}, "shared", unrelated},
		"a stranger on several of them": {Client{[]model.NetworkID{"front", "shared"}, ""}, "front", unrelated},
	} {
		db := inStack("", numbered(2, "db", "shared"))
		r := Compute(withServices(tc.client.Networks, db, numbered(1, "shop_db", tc.keyOn, "db")), gossip.View{})
		if got, _ := r.Lookup(tc.client, "db"); fmt.Sprint(got.Addrs) != tc.want {
			t.Errorf("%s: got %v, want %s", name, got.Addrs, tc.want)
		}
		if r.resolve(tc.client, "tasks.db").from != r.resolve(tc.client, "db").from {
			t.Errorf("%s: tasks.db means another service than db", name)
		}
	}
}
