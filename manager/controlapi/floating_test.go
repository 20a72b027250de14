package controlapi_test

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// floatingCluster has a LAN 192.0.2.0/24 on the nodes "new" and "idle". A foreign host has 192.0.2.9.
type floatingCluster struct{ *secretCluster }

func newFloatingCluster(t *testing.T) floatingCluster {
	c := floatingCluster{newSecretCluster(t)}
	c.api = controlapi.New(c)
	ingress := &pb.NetworkSpec{Name: "ingress", Ingress: true}
	c.wants("")(c.api.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: ingress}))
	return c
}

func (floatingCluster) FloatingProbes() (controlapi.FloatingFunc, func()) {
	return func(_ context.Context, _ model.Node, spec *pb.FloatingSpec) (*pb.FloatingAnswer, error) {
		switch ip := spec.GetIps()[0]; {
		case ip[0] != 192:
			return &pb.FloatingAnswer{WhyNot: "no link\nin its subnet"}, nil
		case ip[3] == 9:
			return &pb.FloatingAnswer{Interface: "eth0", Used: ip, Mac: []byte{2, 0, 0, 0, 0, 9}}, nil
		}
		return &pb.FloatingAnswer{Interface: "eth0"}, nil
	}, func() {}
}

func ipBytes(ip string) []byte { return netip.MustParseAddr(ip).AsSlice() }

func (c floatingCluster) float(name, ip string, constraints ...string) (*pb.FloatingAddress, error) {
	return c.api.CreateFloatingAddress(c.t.Context(), &pb.CreateFloatingAddressRequest{
		Spec: &pb.FloatingSpec{Name: name, Ips: [][]byte{ipBytes(ip)}, Constraints: constraints},
	})
}

// report sends a node's report about the address front, and checks its holder afterwards.
func (c floatingCluster) report(node, link, problem, holder string) {
	c.t.Helper()
	a, _ := c.s.FindFloating("front")
	n, _ := c.s.Node(nodeID(node))
	reports := []model.FloatingReport{{Address: a.ID, Interface: link, Problem: problem}}
	c.apply(state.ReportFloating{Node: n.ID, Epoch: n.Epoch, Reports: reports})
	if !c.s.Reported(n.ID, reports) {
		c.t.Errorf("the state lacks %v of %s", reports, node)
	}
	c.holds(holder)
}

func (c floatingCluster) holds(holder string) {
	c.t.Helper()
	a, _ := c.s.FindFloating("front")
	if r, _ := a.Holder(); r.NodeName != holder {
		c.t.Fatalf("the reports are %v, and the holder should be %q", a.Reports, holder)
	}
}

// publish creates a service with port 443 on the mesh at each address. "" stands for all addresses.
func (c floatingCluster) publish(name string, ips ...string) (*pb.Service, error) {
	spec := &pb.ServiceSpec{Name: name, Task: &pb.TaskSpec{Command: []string{"x"}}}
	for _, ip := range ips {
		p := &pb.PortSpec{Published: 443, Target: 8443}
		spec.Ports = append(spec.Ports, p)
		if ip != "" {
			p.HostIp = ipBytes(ip)
		}
	}
	return c.api.CreateService(c.t.Context(), &pb.CreateServiceRequest{Spec: spec})
}

func TestFloatingAddressesAreRefusedWithACause(t *testing.T) {
	c := newFloatingCluster(t)
	c.wants("")(c.float("front", "192.0.2.100"))
	before := c.s.Revision()
	c.wants("address front exists already")(c.float("front", "192.0.2.101"))
	c.wants("192.0.2.100 belongs to address front")(c.float("b", "192.0.2.100"))
	c.wants("the host with the MAC address 02:00:00:00:00:09 answers for it on eth0")(c.float("b", "192.0.2.9"))
	c.wants("none of 3 nodes can take address b; idle: no link in its subnet")(c.float("b", "10.0.0.1"))
	c.wants("idle: it does not meet the constraints")(c.float("b", "192.0.2.101", "node.labels.a==b"))
	c.wants("cannot float")(c.float("b", "224.0.0.1"))
	c.wants("bytes of constraints are too many")(c.float("b", "192.0.2.101", "node.id!="+strings.Repeat("a", 2000)))
	update := func(path string, spec *pb.FloatingSpec) (*pb.FloatingAddress, error) {
		return c.api.UpdateFloatingAddress(t.Context(), &pb.UpdateFloatingAddressRequest{
			Ref: "192.0.2.100", Spec: spec, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{path}},
		})
	}
	c.wants("cannot be changed")(update("ips", &pb.FloatingSpec{Ips: [][]byte{ipBytes("192.0.2.101")}}))
	c.wants("none of 3 nodes")(update("constraints", &pb.FloatingSpec{Constraints: []string{"node.hostname==none"}}))
	if c.s.Revision() != before {
		t.Error("a refused request has changed the state")
	}
	c.wants("")(update("constraints", &pb.FloatingSpec{Constraints: []string{"node.hostname==new"}}))
}

func TestTheHolderFollowsTheReports(t *testing.T) {
	c := newFloatingCluster(t)
	move := func(node string) (*pb.FloatingAddress, error) {
		return c.api.MoveFloatingAddress(t.Context(), &pb.MoveFloatingAddressRequest{Ref: "front", Node: node})
	}
	c.wants("")(c.float("front", "192.0.2.100"))
	c.report("idle", "", "another host answers", "")
	c.wants("no node holds address front")(move(""))
	c.report("new", "eth0", "", "new")
	if !slices.ContainsFunc(c.events, func(e state.Event) bool { return strings.HasSuffix(e.Detail, " holder=new") }) {
		t.Errorf("no event names the holder: %v", c.events)
	}
	c.report("idle", "eth0", "", "idle") // both sides of a split LAN
	c.report("new", "eth0", "a conflict", "idle")
	c.report("idle", "", "", "new")

	if a, err := move("new"); err != nil || a.GetMove() != nil {
		t.Errorf("a move to the holder: %v, %v", a, err)
	}
	a, err := move("idle")
	if m := a.GetMove(); err != nil || m.GetNumber() != 1 || m.GetFrom() != string(nodeID("new")) {
		t.Errorf("a move: %v, %v", a, err)
	}

	n, _ := c.s.Node(nodeID("new"))
	c.apply(state.ReportFloating{Node: n.ID, Epoch: n.Epoch - 1},
		state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.ID})
	a, err = c.api.GetFloatingAddress(t.Context(), &pb.ObjectRef{Ref: "front"})
	if err != nil || len(a.GetReports()) != 1 || !strings.Contains(a.GetReports()[0].GetProblem(), "lost contact") {
		t.Errorf("a holder without a session: %v, %v", a, err)
	}
	n, _ = c.s.Node(n.ID)
	c.apply(state.MarkNodeDown{Node: n.ID, Since: n.Status.Since})
	c.holds("")
	a, err = c.api.GetFloatingAddress(t.Context(), &pb.ObjectRef{Ref: "front"})
	if err != nil || len(a.GetReports()) != 1 || !strings.Contains(a.GetReports()[0].GetProblem(), "it is down") {
		t.Errorf("a holder that is down: %v, %v", a, err)
	}
	c.report("idle", "eth0", "", "idle")
	c.apply(state.RemoveNode{ID: nodeID("idle"), Force: true})
	c.holds("")
}

func TestServicesShareAPortOnFloatingAddresses(t *testing.T) {
	c := newFloatingCluster(t)
	for name, ip := range map[string]string{"a": "192.0.2.101", "b": "192.0.2.102", "c": "192.0.2.103"} {
		c.wants("")(c.float(name, ip))
	}
	c.wants("192.0.2.1, which is no floating address")(c.publish("one", "192.0.2.1"))
	c.wants("")(c.publish("one", "192.0.2.101"))
	c.wants("in use by service one")(c.publish("two", "192.0.2.101"))
	c.wants("in use by service one")(c.publish("two", ""))
	c.wants("")(c.publish("two", "192.0.2.102", "192.0.2.103"))
	if v, _ := c.s.ServiceByName("two"); len(v.Ports) != 2 {
		t.Errorf("the allocated ports are %v", v.Ports)
	}
	c.wants("address a is in use by service one")(c.api.RemoveFloatingAddress(t.Context(), &pb.ObjectRef{Ref: "a"}))
	c.wants("")(c.api.RemoveService(t.Context(), &pb.ObjectRef{Ref: "one"}))
	c.wants("")(c.api.RemoveFloatingAddress(t.Context(), &pb.ObjectRef{Ref: "a"}))
}

// A node has no session for a moment after it has got the link for an address.
func TestFloatingAddressOnANodeThatReconnects(t *testing.T) {
	c := newFloatingCluster(t)
	n, _ := c.s.Node(nodeID("new"))
	c.apply(state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.Status.Manager})
	c.wants("")(c.float("front", "192.0.2.100", "node.id=="+string(n.ID)))
}
