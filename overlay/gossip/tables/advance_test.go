package tables

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

type set = model.AssignmentSet

func removeApp(s set) {
	delete(s.Networks, "app")
	delete(s.Services, "web")
	delete(s.Endpoints, "web.1")
	delete(s.Endpoints, "web.2")
}

func TestAdvanceChoosesObjects(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(tables set)
		want   string
	}{
		{"nothing of this node changes", func(set) {}, "[app ingress] [web] [web.1 web.2]"},
		{"a task is replaced", func(s set) {
			delete(s.Endpoints, "web.2")
			addEndpoint(s, "web.3", "app", "peer", "10.0.1.13")
		}, "[app ingress] [web] [web.1 web.3]"},
		{"a service is published", func(s set) { addService(s, "db", "back", 5432) },
			"[app back ingress] [db web] [db.1 web.1 web.2]"},
		{"its network is encrypted, which this node cannot do", func(s set) {
			addService(s, "db", "back", 5432)
			edit(s.Networks, "back", func(n *model.Network) { n.Encrypted = true })
		}, "[app ingress] [db web] [web.1 web.2]"},
		{"a task is placed here", func(s set) { addEndpoint(s, "web.3", "app", "self", "10.0.1.13") },
			"[app ingress] [web] [web.1 web.2]"},
		{"the task here is given up", func(s set) { delete(s.Endpoints, "web.1") }, "[app ingress] [web] [web.1? web.2]"},
		{"its address is reused", func(s set) {
			delete(s.Endpoints, "web.1")
			addEndpoint(s, "web.3", "app", "peer", "10.0.1.11")
		}, "[app ingress] [web] [web.1? web.2]"},
		{"the task of another node without a session is given up", func(s set) {
			loseSession(s, "peer")
			delete(s.Endpoints, "web.2")
		}, "[app ingress] [web] [web.1 web.2?]"},
		{"that task is told to stop", func(s set) {
			loseSession(s, "peer")
			edit(s.Endpoints, "web.2", func(ep *model.PeerEndpoint) { ep.Desired = model.DesireShutdown })
		}, "[app ingress] [web] [web.1 web.2?]"},
		{"that task has failed before", func(s set) {
			loseSession(s, "peer")
			edit(s.Endpoints, "web.2", func(ep *model.PeerEndpoint) { ep.State = model.TaskFailed })
		}, "[app ingress] [web] [web.1 web.2]"},
		{"that task's address is reused", func(s set) {
			loseSession(s, "peer")
			delete(s.Endpoints, "web.2")
			addEndpoint(s, "web.3", "app", "m1", "10.0.1.12")
		}, "[app ingress] [web] [web.1 web.3]"},
		{"that task is hidden for its new policy", func(s set) {
			loseSession(s, "peer")
			delete(s.Endpoints, "web.2")
			edit(s.Services, "web", func(v *model.Service) { v.Spec.AllowFrom = []string{"db"} })
		}, "[app ingress] [web] [web.1]"},
		{"the network of the task here is removed", removeApp, "[app ingress] [web] [web.1?]"},
		{"one new network has its subnet, and another has not", func(s set) {
			removeApp(s)
			addNetwork(s, "heir", 1)
			addService(s, "shop", "heir", 8081)
			addEndpoint(s, "shop.1", "heir", "peer", "10.0.1.11")
			addService(s, "db", "back", 5432)
		}, "[app back ingress] [db shop web] [db.1 web.1?]"},
		{"this node is removed", func(s set) {
			delete(s.Nodes, "self")
			delete(s.Endpoints, "web.2")
		}, "[app ingress] [web] [web.1 web.2]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			last, tables := assigned(1), cluster(2)
			c.change(tables)
			next := Advance(last, tables)
			if got := outline(next); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
			if !reflect.DeepEqual(last, assigned(1)) {
				t.Error("the last set was modified")
			}
			if again := Advance(next, tables); !reflect.DeepEqual(again, next) {
				t.Errorf("the same tables change the result again:\n%+v\n%+v", next, again)
			}
			if next.Revision != 1 || !reflect.DeepEqual(next.Tasks, last.Tasks) {
				t.Errorf("the revision is %d, and the tasks are %v", next.Revision, next.Tasks)
			}
		})
	}
}

func TestRemovedServiceKeepsOnlyItsPolicy(t *testing.T) {
	last, tables := assigned(1), cluster(2)
	edit(last.Services, "web", func(v *model.Service) {
		v.Spec.AllowFrom, v.VIPs = []string{"db"}, []model.VIP{{Network: "app", Addr: netip.MustParseAddr("10.0.1.2")}}
	})
	delete(tables.Services, "web")
	if v := Advance(last, tables).Services["web"]; !v.Spec.HasPolicy() || !v.Removing || len(v.Ports)+len(v.VIPs) > 0 {
		t.Errorf("the service is %+v", v)
	}
}

func TestOwnEndpointKeepsItsAddressFromServicesAndNodes(t *testing.T) {
	last, tables := assigned(1), cluster(2)
	addEndpoint(last, "old.1", "ingress", "self", "10.0.0.9")
	tables.Nodes["new"] = model.Node{ID: "new", Ingress: addrs("10.0.0.9")}
	addService(tables, "shop", "app", 0)
	edit(tables.Services, "shop", func(v *model.Service) {
		v.VIPs = []model.VIP{{Network: "app", Addr: netip.MustParseAddr("10.0.1.11")}}
	})
	next := Advance(last, tables)
	if n, v := next.Nodes["new"], next.Services["shop"]; n.ID == "" || v.ID == "" || len(n.Ingress)+len(v.VIPs) > 0 {
		t.Errorf("the node is %+v, and the service %+v", n, v)
	}
}

func TestLostSessionsAreIgnored(t *testing.T) {
	tables := cluster(2)
	loseSession(tables, "peer")
	loseSession(tables, "self")
	for id, n := range Advance(assigned(1), tables).Nodes {
		if n.Status.State != model.NodeReady {
			t.Errorf("%s is %s", id, n.Status.State)
		}
	}
}

// The tables have no settings for encryption once the last encrypted network is gone.
func TestRemovedNetworkStaysEncrypted(t *testing.T) {
	last, tables := assigned(1), cluster(2)
	edit(last.Networks, "app", func(n *model.Network) { n.Encrypted = true })
	last.Cluster.Encryption, last.Cluster.EncryptedSubnets = model.Encryption{}.WithDefaults(), addrs("10.0.1.0")
	removeApp(tables)
	if got := Advance(last, tables).Cluster; !reflect.DeepEqual(got, last.Cluster) {
		t.Errorf("got  %+v\nwant %+v", got, last.Cluster)
	}
}

// The planner skips maps that share memory.
func TestUnchangedMapsAreShared(t *testing.T) {
	last, tables := assigned(1), cluster(1)
	tables.Revision = 2
	addEndpoint(tables, "web.3", "app", "peer", "10.0.1.13")
	next := Advance(last, tables)
	same := func(a, b any) bool { return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer() }
	if !same(last.Nodes, next.Nodes) || !same(last.Networks, next.Networks) || !same(last.Services, next.Services) {
		t.Error("an unchanged map was copied")
	}
}
