package tables

import (
	"crypto/ed25519"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// cluster returns tables with the managers m1 and m2, and the workers self and peer. The service web is published, and
// has a task on each worker. db is on a network that self lacks.
func cluster(revision uint64) model.AssignmentSet {
	s := model.EmptyAssignmentSet()
	s.Revision, s.Cluster = revision, model.ClusterView{ID: "c", Epoch: 1}
	for i, id := range []model.NodeID{"m1", "m2", "self", "peer"} {
		n := model.Node{ID: id, Index: uint16(i + 1), Status: model.NodeStatus{State: model.NodeReady}}
		n.Ingress = addrs(fmt.Sprint("10.0.0.", i+1))
		if strings.HasPrefix(string(id), "m") {
			n.RaftID = uint64(i + 1)
		}
		s.Nodes[id] = n
	}
	addNetwork(s, "ingress", 0)
	edit(s.Networks, "ingress", func(n *model.Network) { n.Spec.Ingress = true })
	addNetwork(s, "app", 1)
	addNetwork(s, "back", 2)
	addService(s, "web", "app", 8080)
	addService(s, "db", "back", 0)
	addEndpoint(s, "web.1", "app", "self", "10.0.1.11")
	addEndpoint(s, "web.2", "app", "peer", "10.0.1.12")
	addEndpoint(s, "db.1", "back", "peer", "10.0.2.11")
	return s
}

// assigned returns the part of cluster that the node self has.
func assigned(revision uint64) model.AssignmentSet {
	s := cluster(revision)
	s.Self, s.Tasks["web.1"] = "self", model.Task{ID: "web.1", Service: "web", Node: "self"}
	delete(s.Networks, "back")
	delete(s.Services, "db")
	delete(s.Endpoints, "db.1")
	return s
}

func addrs(a string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(a + "/24")} }

func addNetwork(s model.AssignmentSet, id model.NetworkID, number int) {
	s.Networks[id] = model.Network{
		ID: id, Meta: model.Meta{Updated: s.Revision}, Spec: model.NetworkSpec{Name: string(id)},
		VNI: model.VNI(4096 + number), Subnets: []model.Subnet{{Prefix: addrs(fmt.Sprint("10.0.", number, ".0"))[0]}},
	}
}

func addService(s model.AssignmentSet, id model.ServiceID, network model.NetworkID, port uint16) {
	v := model.Service{ID: id, Meta: model.Meta{Updated: s.Revision}, Spec: model.ServiceSpec{Name: string(id)}}
	v.Spec.Networks = []model.NetworkAttachment{{Network: network}}
	if port != 0 {
		v.Ports = []model.PortSpec{{Published: port, Target: 80}}
	}
	s.Services[id] = v
}

func addEndpoint(s model.AssignmentSet, name string, network model.NetworkID, node model.NodeID, addr string) {
	service, _, _ := strings.Cut(name, ".")
	ep := model.PeerEndpoint{TaskName: name, Desired: model.DesireRunning, State: model.TaskRunning}
	ep.ID, ep.Task, ep.Service = model.EndpointID(name), model.TaskID(name), model.ServiceID(service)
	ep.Network, ep.Node, ep.Addrs = network, node, addrs(addr)
	s.Endpoints[ep.ID] = ep
}

func edit[ID ~string, V any](objects map[ID]V, id ID, change func(*V)) {
	v := objects[id]
	change(&v)
	objects[id] = v
}

func loseSession(s model.AssignmentSet, id model.NodeID) {
	edit(s.Nodes, id, func(n *model.Node) { n.Status.State = model.NodeDown })
}

// outline names the objects of a set. A given-up endpoint has a question mark.
func outline(s model.AssignmentSet) string {
	var endpoints []string
	for _, id := range slices.Sorted(maps.Keys(s.Endpoints)) {
		if s.Endpoints[id].GivenUp {
			id += "?"
		}
		endpoints = append(endpoints, string(id))
	}
	return fmt.Sprint(slices.Sorted(maps.Keys(s.Networks)), slices.Sorted(maps.Keys(s.Services)), endpoints)
}

// owner is a node that publishes tables to the gossip of self.
type owner struct {
	Publisher
	rows, receiver *gossip.Table
	last           model.AssignmentSet
}

// newGossip returns the gossip of self, and the other nodes. Their signatures are not checked.
func newGossip() (*gossip.Table, map[model.NodeID]*owner) {
	newTable := func(id model.NodeID) *gossip.Table {
		t := gossip.NewTable(gossip.Options{
			Cluster: "c", Self: id, Sign: func([]byte) []byte { return nil },
			Verify: func(ed25519.PublicKey, []byte, []byte) bool { return true },
		})
		t.SetOwners(map[model.NodeID]ed25519.PublicKey{"m1": nil, "m2": nil, "peer": nil})
		t.Restart(gossip.Version{Epoch: 1})
		return t
	}
	self, owners := newTable("self"), map[model.NodeID]*owner{}
	for _, id := range []model.NodeID{"m1", "m2", "peer"} {
		owners[id] = &owner{rows: newTable(id), receiver: self}
	}
	return self, owners
}

// publish publishes the difference to the last tables, or all of them after an error.
func (o *owner) publish(t testing.TB, tables model.AssignmentSet) error {
	t.Helper()
	d, _ := wire.DeltaOf(o.last, tables)
	changes, err := o.Update(d)
	o.last = tables
	if err != nil {
		o.last = model.AssignmentSet{}
	}
	o.send(t, changes)
	return err
}

func (o *owner) send(t testing.TB, changes []gossip.Change) {
	t.Helper()
	for _, batch := range o.sign(t, changes) {
		o.deliver(t, batch)
	}
}

// sign returns the batches for some changes.
func (o *owner) sign(t testing.TB, changes []gossip.Change) []*gossip.Signed {
	t.Helper()
	if err := o.rows.Apply(changes); err != nil {
		t.Fatal(err)
	}
	first := o.rows.Flush()
	if first == nil {
		return nil
	}
	return o.rows.Since(first.Batch.Owner, o.receiver.Head(first.Batch.Owner))
}

func (o *owner) deliver(t testing.TB, batch *gossip.Signed) {
	t.Helper()
	parsed, err := gossip.ParseSigned(batch.Payload, batch.Signature)
	if err == nil {
		_, err = o.receiver.Receive(parsed)
	}
	if err != nil {
		t.Fatal(err)
	}
}
