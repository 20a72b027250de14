package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

func big(b testing.TB, services, tasks, nodes int) *cluster {
	c := newCluster(b)
	var cmds []state.Command
	cmds = append(cmds, must(c.commands("init", "", nil, nil))...)
	for i := range nodes {
		cmds = append(cmds, must(c.commands("node create", fmt.Sprintf("n%d", i), nil, nil))...)
	}
	network := model.NetworkID(model.DeriveID("network", "app"))
	cmds = append(cmds, state.CreateNetwork{Network: model.Network{ID: network, Spec: model.NetworkSpec{
		Name: "app", Driver: model.DriverOverlay, IPAM: []model.IPAMConfig{{Subnet: model.DefaultClusterSpec().AddrPools[0].Base}}}}})
	cmds[1] = state.CreateNetwork{Network: model.Network{ID: model.NetworkID(model.DeriveID("network", "ingress")), Spec: model.NetworkSpec{
		Name: "ingress", Driver: model.DriverOverlay, Ingress: true, IPAM: networkOf(0, "", map[string][]string{"subnet": {"172.16.0.0/16"}}, nil).Spec.IPAM}}}
	for i := range services {
		name := fmt.Sprintf("s%d", i)
		cmds = append(cmds, state.CreateService{Service: model.Service{ID: model.ServiceID(model.DeriveID("service", name)), Spec: model.ServiceSpec{
			Name: name, Replicas: uint32(tasks), Networks: []model.NetworkAttachment{{Network: network}},
			Ports: []model.PortSpec{{Target: 80}}, Task: model.TaskSpec{Command: []string{"x"}}}}})
	}
	if _, err := c.propose(cmds...); err != nil {
		b.Fatal(err)
	}
	return c
}

func BenchmarkPlanNew(b *testing.B) {
	c := big(b, 100, 100, 50)
	b.ReportAllocs()
	for b.Loop() {
		if r := Run(c.s, c.now, c.leaderSince); len(r.Commands) < commands {
			b.Fatalf("%d commands", len(r.Commands))
		}
	}
}

func BenchmarkApplyPlan(b *testing.B) {
	c := big(b, 100, 100, 50)
	batch := state.Batch{At: c.now, Commands: Plan(c.s, c.now), Plan: &state.PlanBasis{Revision: c.s.Revision()}}
	b.ReportAllocs()
	for b.Loop() {
		if _, _, _, err := state.ApplyBatch(c.s, batch, [16]byte{9, 9, 9, 9}); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkPlanIdle(b *testing.B) {
	c := big(b, 100, 100, 50)
	c.settle()
	b.ReportAllocs()
	for b.Loop() {
		if r := Run(c.s, c.now, c.leaderSince); len(r.Commands) != 0 {
			b.Fatal("there is something to do")
		}
	}
}

// BenchmarkPlanWaitingGroup drains the node of services that share a volume, so that each needs advice.
func BenchmarkPlanWaitingGroup(b *testing.B) {
	for _, services := range []int{24, 200} {
		c := big(b, 0, 0, 50)
		for i := range services {
			c.do("service create s%d replicas=1 volume=data", i)
		}
		c.plan()
		c.do("node update n0 availability=drain")
		b.Run(fmt.Sprint(services), func(b *testing.B) {
			for b.Loop() {
				if len(Plan(c.s, c.now)) < services {
					b.Fatal("the group is not on the drained node")
				}
			}
		})
	}
}

// BenchmarkPlanWaitingSlots evaluates slots that wait for their own volumes on 25 drained nodes of 50.
func BenchmarkPlanWaitingSlots(b *testing.B) {
	for _, shape := range []struct{ services, replicas int }{{10, 1}, {1000, 1}, {1, 10}, {1, 1000}} {
		b.Run(fmt.Sprintf("%dx%d", shape.services, shape.replicas), func(b *testing.B) {
			l := withWaitingSlots(b, shape.services, shape.replicas)
			b.ReportAllocs()
			for b.Loop() {
				Plan(l.s, l.now)
			}
		})
	}
}

func withWaitingSlots(t testing.TB, services, replicas int) *large {
	const nodes = 50
	l := newLarge(t, 0, 0, 0)
	setAvailability := func(from, to int, a model.Availability) {
		for i := from; i < to; i++ {
			l.apply(state.UpdateNode{ID: nodeID(fmt.Sprint(i)), Spec: model.NodeSpec{Availability: a}})
		}
	}
	for i := range nodes {
		id := nodeID(fmt.Sprint(i))
		open := l.open(id, i).(state.OpenSession)
		open.Description.Containerd = "2"
		l.apply(state.CreateNode{Node: model.Node{ID: id}}, open)
	}
	setAvailability(nodes/2, nodes, model.AvailabilityPause)
	for i := range services {
		l.add(fmt.Sprint("s", i), func(s *model.ServiceSpec) {
			s.Replicas = uint32(replicas)
			s.Networks = []model.NetworkAttachment{}
			s.Task.Command = nil
			s.Task.Container = &model.Container{Image: "db"}
			s.Task.Mounts = []model.Mount{{Type: model.MountVolume, Source: s.Name, Target: "/data"}}
			if replicas > 1 {
				s.Task.Templates = true
				s.Task.Mounts[0].Source += "-{{.Task.Slot}}"
			}
		})
	}
	l.settle()
	setAvailability(nodes/2, nodes, model.AvailabilityActive)
	setAvailability(0, nodes/2, model.AvailabilityDrain)
	l.settle()
	advised := 0
	for task := range l.s.Tasks() {
		if strings.Contains(task.Status.Message, "takes the data along") {
			advised++
		}
	}
	if advised != services*replicas {
		t.Fatalf("%d slots are advised to move", advised)
	}
	return l
}

// BenchmarkApplyPortRange applies the changes of a service with 10,001 ports, as each manager does, and what the leader
// plans after them.
func BenchmarkApplyPortRange(b *testing.B) {
	l := newLarge(b, 3, 0, 0)
	without := l.s
	created := l.add("media", func(s *model.ServiceSpec) {
		for n := uint16(10000); n <= 20000; n++ {
			s.Ports = append(s.Ports, model.PortSpec{Protocol: model.UDP, Published: n, Target: n})
		}
		s.Networks = []model.NetworkAttachment{}
	})
	l.settle()
	with := l.s
	labelled, shorter := created.Spec, created.Spec
	labelled.Labels, shorter.Ports = map[string]string{"a": "b"}, shorter.Ports[1:]
	for _, c := range []struct {
		name   string
		before *state.State
		change state.Command
	}{
		{"create", without, state.CreateService{Service: created}},
		{"label", with, state.UpdateService{ID: created.ID, Spec: labelled}},
		{"one port less", with, state.UpdateService{ID: created.ID, Spec: shorter}},
	} {
		l.s = c.before
		l.apply(c.change)
		planned := Plan(l.s, l.now)
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				l.s = c.before
				l.apply(c.change)
				l.apply(planned...)
			}
		})
	}
}

// BenchmarkBinds measures the start of services with a bind mount on 100 nodes, and a full plan once they run. All nodes
// have the same files.
func BenchmarkBinds(b *testing.B) {
	for _, shape := range []struct {
		services int
		replicas uint32
		source   string // NAME stands for the service's name
	}{
		{1, 1000, ""}, {1, 1000, "/srv/all"}, {500, 1, ""}, {500, 1, "/srv/NAME"}, {500, 1, "/srv/all"},
	} {
		l := newLarge(b, 100, 0, 0)
		for i := range shape.services {
			l.add(fmt.Sprint("s", i), func(s *model.ServiceSpec) {
				s.Replicas = shape.replicas
				s.Networks = []model.NetworkAttachment{}
				if shape.source != "" {
					source := strings.ReplaceAll(shape.source, "NAME", s.Name)
					s.Task.Mounts = []model.Mount{{Type: model.MountBind, Source: source, Target: "/data"}}
				}
			})
		}
		for n := range l.s.Nodes() {
			report := state.ReportBinds{Node: n.ID, Epoch: n.Epoch}
			for path := range l.s.BindPaths() {
				report.Reports = append(report.Reports, withFiles(model.BindReport{Path: path}, "settings"))
			}
			l.apply(report)
		}
		created := l.s
		name := fmt.Sprintf("%dx%d%s", shape.services, shape.replicas, strings.ReplaceAll(shape.source, "/srv/", "-"))
		b.Run(name+"/start", func(b *testing.B) {
			for b.Loop() {
				l.s = created
				l.follower = Follower{}
				l.reported = state.Mark{}
				l.settle()
			}
		})
		b.Run(name+"/idle", func(b *testing.B) {
			l.settle()
			for b.Loop() {
				Plan(l.s, l.now)
			}
		})
	}
}
