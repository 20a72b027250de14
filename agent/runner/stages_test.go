package runner

import (
	"fmt"
	"net/netip"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// crowded returns the assignments of a node with 50 of the 5,000 tasks of 500 services on one network. One of the tasks
// drains in revision 2.
func crowded(revision uint64) model.AssignmentSet {
	set := model.EmptyAssignmentSet()
	set.Revision, set.Self = revision, "n0"
	for i := range 100 {
		id := model.NodeID(fmt.Sprint("n", i))
		set.Nodes[id] = model.Node{ID: id, Index: uint16(i + 1), Description: model.NodeDescription{VTEP: netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})}}
	}
	subnet := model.Subnet{Prefix: netip.MustParsePrefix("10.1.0.0/16"), Gateway: netip.MustParseAddr("10.1.0.1")}
	set.Networks["app"] = model.Network{ID: "app", VNI: 4097, Spec: model.NetworkSpec{Name: "app", Driver: model.DriverOverlay}, Subnets: []model.Subnet{subnet}}
	for s := range 500 {
		service := model.ServiceID(fmt.Sprint("s", s))
		set.Services[service] = model.Service{ID: service, Spec: model.ServiceSpec{Name: string(service)}, VIPs: []model.VIP{{Network: "app", Addr: netip.AddrFrom4([4]byte{10, 1, 200 + byte(s/250), byte(s % 250)})}}}
		for i := range 10 {
			n := s*10 + i
			task, node, addr := model.TaskID(fmt.Sprint("t", n)), model.NodeID(fmt.Sprint("n", n%100)), netip.AddrFrom4([4]byte{10, 1, 1 + byte(n/250), byte(n % 250)})
			ep := model.PeerEndpoint{Desired: model.DesireRunning, State: model.TaskRunning, Endpoint: model.Endpoint{
				ID: model.EndpointID(task), Network: "app", Task: task, Service: service, Node: node, MAC: model.MACFor(addr), Addrs: []netip.Prefix{netip.PrefixFrom(addr, 16)}, DefaultRoute: true,
			}}
			if n == 77 && revision == 2 {
				ep.Desired = model.DesireDraining
			}
			set.Endpoints[ep.ID] = ep
			if node == set.Self {
				set.Tasks[task] = model.Task{ID: task, Service: service, Node: node, Desired: model.DesireRunning, Networks: []model.NetworkAttachment{{Network: "app"}}}
			}
		}
	}
	return set
}

// BenchmarkStages measures the stages that the comment of package changes lists, each with the work that it saves. One
// of 5,000 tasks changes.
func BenchmarkStages(b *testing.B) {
	sets := []model.AssignmentSet{crowded(1), crowded(2)}
	local, view := desired.Local{UnderlayMTU: 1500}, gossip.View{}
	var log changes.Log
	var planner desired.Planner
	var states []desired.NodeState
	for _, set := range sets {
		states = append(states, planner.Compute(log.Next(set, view), local))
	}
	run := func(name string, f func(i int)) {
		b.Run(name, func(b *testing.B) {
			var was, is syscall.Rusage
			syscall.Getrusage(syscall.RUSAGE_SELF, &was)
			n := 0
			for ; b.Loop(); n++ {
				f(n % 2)
			}
			syscall.Getrusage(syscall.RUSAGE_SELF, &is)
			b.ReportMetric(float64(is.Utime.Nano()+is.Stime.Nano()-was.Utime.Nano()-was.Stime.Nano())/float64(n)/1000, "cpu-us/op")
		})
	}
	run("1 delta", func(i int) { wire.DeltaOf(sets[i], sets[1-i]) })
	run("1 saves the message", func(i int) {
		if m, err := proto.Marshal(wire.AssignmentSetToProto(sets[i])); err != nil || len(m) == 0 {
			b.Fatal(err)
		}
	})
	run("2 step of the planner", func(i int) { planner.Compute(log.Next(sets[i], view), local) })
	run("2 saves a plan of everything", func(i int) { desired.Compute(sets[i], view, local) })
	run("3 fabric equal", func(i int) { states[0].Overlay.Equal(states[i].Overlay) })
	run("3 mesh equal", func(i int) { states[0].Mesh.Equal(states[i].Mesh) })
	rs := New(Config{})
	var runners []*runner
	for range states[0].Tasks {
		runners = append(runners, newRunner(rs, "t"))
	}
	for _, c := range []struct {
		name string
		step int
	}{{"4 tasks as they were", 0}, {"4 tasks with another backend", 1}} {
		run(c.name, func(i int) {
			for k, r := range runners {
				r.update(Assignment{Task: states[i*c.step].Tasks[k], Fabric: true}, false)
			}
		})
	}
}
