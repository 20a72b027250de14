package tables

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// withHiddenTask returns the last set of self at revision 10, and tables at revision 20. There, self and peer have no
// session, and the task of api on peer is hidden. api allows web. blog is a forbidden client on self.
func withHiddenTask() (last, tables set) {
	last, tables = assigned(10), cluster(10)
	for _, s := range []set{last, tables} {
		addService(s, "api", "app", 0)
		addService(s, "blog", "app", 0)
		edit(s.Services, "api", func(v *model.Service) { v.Spec.AllowFrom, v.Spec.Replicas = []string{"web"}, 1 })
		addEndpoint(s, "blog.1", "app", "self", "10.0.1.31")
	}
	addEndpoint(last, "api.1", "app", "peer", "10.0.1.21")
	tables.Revision = 20
	loseSession(tables, "self")
	loseSession(tables, "peer")
	setApplied(tables, 10)
	return last, tables
}

func setApplied(tables set, revision uint64) {
	edit(tables.Nodes, "peer", func(n *model.Node) { n.Applied = revision })
}

func updateService(s set, id model.ServiceID, revision uint64) {
	edit(s.Services, id, func(v *model.Service) { v.Meta.Updated, v.SpecUpdated = revision, revision })
}

// replace gives a task up, and adds its successor on m1.
func replace(tables set, old model.EndpointID, successor, addr string) {
	delete(tables.Endpoints, old)
	addEndpoint(tables, successor, "app", "m1", addr)
	edit(tables.Endpoints, model.EndpointID(successor), func(ep *model.PeerEndpoint) { ep.Meta.Created = 15 })
}

// addLateClient adds an endpoint that self has got after peer had lost its session.
func addLateClient(last set, name string, a model.NetworkAttachment) {
	loseSession(last, "peer")
	addEndpoint(last, name, "app", "self", "10.0.1.32")
	edit(last.Endpoints, model.EndpointID(name), func(ep *model.PeerEndpoint) { ep.Meta.Updated = 11 })
	a.Network = "app"
	last.Tasks[model.TaskID(name)] = model.Task{Networks: []model.NetworkAttachment{a}}
}

func TestHiddenTaskStaysUnlessItsPolicyMayOpen(t *testing.T) {
	chosen := model.NetworkAttachment{ChosenAddrs: []netip.Addr{netip.MustParseAddr("10.0.1.32")}}
	for _, c := range []struct {
		name   string
		change func(last, tables set)
		stays  bool
	}{
		{"nothing else has changed", func(_, _ set) {}, true},
		{"only a planner has written the service", func(_, tables set) {
			edit(tables.Services, "api", func(v *model.Service) { v.Meta.Updated, v.SpecUpdated = 15, 10 })
		}, true},
		{"the service has changed", func(_, tables set) { updateService(tables, "api", 15) }, false},
		{"its node has applied that change", func(_, tables set) {
			updateService(tables, "api", 15)
			setApplied(tables, 15)
		}, true},
		{"only this node has applied the last change", func(_, tables set) { setApplied(tables, 9) }, false},
		{"the leader is older", func(_, tables set) { setApplied(tables, 0) }, true},
		{"the leader is older, and the service has changed", func(_, tables set) {
			setApplied(tables, 0)
			updateService(tables, "api", 15)
		}, false},
		{"the leader is older, and the task's node lost its session first", func(last, tables set) {
			setApplied(tables, 0)
			loseSession(last, "peer")
		}, false},
		{"this node joined after that one was lost", func(last, _ set) {
			loseSession(last, "peer")
			edit(last.Nodes, "self", func(n *model.Node) { n.Meta.Created = 11 })
		}, false},
		{"a forbidden client is newer", func(last, _ set) { addLateClient(last, "blog.2", model.NetworkAttachment{}) }, true},
		{"a user has chosen its address", func(last, _ set) { addLateClient(last, "blog.2", chosen) }, false},
		{"an allowed client has such an address", func(last, _ set) { addLateClient(last, "web.3", chosen) }, true},
		{"an allowed task has got the address of a forbidden client", func(_, tables set) {
			replace(tables, "blog.1", "web.3", "10.0.1.31")
		}, false},
		{"a forbidden task has got it", func(_, tables set) { replace(tables, "blog.1", "blog.2", "10.0.1.31") }, true},
		{"its own address is reused", func(_, tables set) { replace(tables, "", "blog.2", "10.0.1.21") }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			last, tables := withHiddenTask()
			c.change(last, tables)
			if _, stays := Advance(last, tables).Endpoints["api.1"]; stays != c.stays {
				t.Errorf("it stays: %t", stays)
			}
		})
	}
}

// preferences names the endpoints that names prefer, and those that published ports prefer.
func preferences(s set) string {
	var byNames, byPorts []model.EndpointID
	for _, id := range slices.Sorted(maps.Keys(s.Endpoints)) {
		if s.Endpoints[id].Preferred {
			byNames = append(byNames, id)
		}
		if s.Endpoints[id].PreferredByPorts {
			byPorts = append(byPorts, id)
		}
	}
	return fmt.Sprint(byNames, byPorts)
}

func TestKnownTaskIsPreferredToAHiddenSuccessor(t *testing.T) {
	last, tables := withHiddenTask()
	replace(tables, "", "api.2", "10.0.1.22")
	edit(tables.Endpoints, "api.2", func(ep *model.PeerEndpoint) { ep.Node = "peer" })
	last = Advance(last, tables)
	replace(tables, "api.2", "api.3", "10.0.1.23")
	next := Advance(last, tables)
	if !next.Endpoints["api.1"].PreferredByPorts || next.Endpoints["api.2"].PreferredByPorts {
		t.Errorf("it prefers %s", preferences(next))
	}
}

func TestKnownTasksArePreferredIfSuccessorsMayFail(t *testing.T) {
	showAPI := func(tables set) { addEndpoint(tables, "api.1", "app", "peer", "10.0.1.21") }
	for _, c := range []struct {
		name   string
		change func(tables set)
		want   string
	}{
		{"a task is hidden, and blog may call its client", func(set) {},
			"[api.1 blog.1 web.1 web.2] [api.1 blog.1 web.1 web.2]"},
		{"blog may not call it", func(s set) {
			edit(s.Services, "web", func(v *model.Service) { v.Spec.AllowFrom = []string{"203.0.113.0/24"} })
		}, "[api.1 web.1 web.2] [api.1 web.1 web.2]"},
		{"the hidden task allows the subnet", func(s set) {
			edit(s.Services, "api", func(v *model.Service) { v.Spec.AllowFrom = []string{"10.0.0.0/8"} })
		}, "[api.1 blog.1 web.1 web.2] [api.1 blog.1 web.1 web.2]"},
		{"the hidden task has a successor", func(s set) { replace(s, "", "api.2", "10.0.1.22") }, "[] []"},
		{"a user has changed web", func(s set) { updateService(s, "web", 15) }, "[api.1 blog.1] [api.1 blog.1]"},
		{"no task is hidden", showAPI, "[] []"},
		{"an unprotected task is told to stop, and has no successor yet", func(s set) {
			showAPI(s)
			edit(s.Services, "api", func(v *model.Service) { v.Spec.AllowFrom = nil })
			edit(s.Endpoints, "api.1", func(ep *model.PeerEndpoint) { ep.Desired = model.DesireShutdown })
		}, "[api.1 blog.1 web.1 web.2] [api.1 blog.1 web.1 web.2]"},
		{"no task is hidden, and a client here is given up", func(s set) {
			showAPI(s)
			delete(s.Endpoints, "blog.1")
		}, "[api.1 blog.1 web.1 web.2] []"},
		{"the task is hidden on only one of its networks", func(s set) {
			addEndpoint(s, "api.1b", "back", "peer", "10.0.2.21")
			edit(s.Services, "api", func(v *model.Service) {
				v.Spec.Networks = []model.NetworkAttachment{{Network: "app"}, {Network: "back"}}
			})
		}, "[api.1 blog.1 web.1 web.2] [api.1 blog.1 web.1 web.2]"},
		{"the hidden task is on a network that this node lacks", func(s set) {
			showAPI(s)
			delete(s.Endpoints, "db.1")
			edit(s.Services, "db", func(v *model.Service) { v.Spec.AllowFrom, v.Spec.Replicas = []string{"blog"}, 1 })
			edit(s.Services, "blog", func(v *model.Service) {
				v.Spec.Networks = []model.NetworkAttachment{{Network: "app"}, {Network: "back"}}
			})
		}, "[api.1 blog.1 web.1 web.2] [api.1 blog.1 web.1 web.2]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			last, tables := withHiddenTask()
			replace(tables, "web.2", "web.3", "10.0.1.13")
			c.change(tables)
			next := Advance(last, tables)
			if got := preferences(next); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
			if again := Advance(next, tables); !reflect.DeepEqual(again, next) {
				t.Errorf("the same tables change the result again:\n%+v\n%+v", next, again)
			}
		})
	}
}
