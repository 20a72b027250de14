package state

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func atLevel(level uint32) Command {
	n := id[model.NodeID]("n")
	return OpenSession{Node: n, Manager: n, Description: model.NodeDescription{FeatureLevel: level}}
}

// An address that a node without a session may still allow rests until that node is given up.
func TestPolicyLengthensTheRest(t *testing.T) {
	s := apply(t, populated(t), RaiseLevel{model.PolicyLevel}, atLevel(model.PolicyLevel))
	v, _ := s.Service(id[model.ServiceID]("svc"))
	v.Spec.AllowFrom = slices.Repeat([]string{"api"}, model.MaxSources+1)
	refused(t, s, epoch, UpdateService{ID: v.ID, Spec: v.Spec}, InvalidArgument, "at most 1000")
	v.Spec.AllowFrom = []string{"api"}
	s = apply(t, s, UpdateService{ID: v.ID, Spec: v.Spec}, UpdateTaskStatus{
		id[model.TaskID]("task"), model.TaskStatus{State: model.TaskFailed}, id[model.NodeID]("n"), 0, true,
	})
	s = apply(t, s, AllocateService{v.ID, v.SpecVersion + 1, v.VIPs, v.Ports})
	again := AllocateTask{id[model.TaskID]("task2"), []model.Endpoint{newEndpoint("task2", "10.0.1.3/28")}}
	spec := model.DefaultClusterSpec()
	due := epoch.Add(spec.AddressRest + spec.DownAfter)
	refused(t, s, due.Add(-time.Nanosecond), again, FailedPrecondition, "rests until")
	if _, r, _ := Apply(s, again, Meta{At: due}); r.Err != nil {
		t.Error(r.Err)
	}
}

func TestOlderNodeHasNoSandboxWithAPolicy(t *testing.T) {
	on := model.NetworkAttachment{Network: id[model.NetworkID]("open")}
	join := CreateAttachment{
		Sandbox: id[model.TaskID]("box"), Name: "box", Node: id[model.NodeID]("n"), Attachment: on, Service: "db",
	}
	s := apply(t, populated(t), RaiseLevel{model.PolicyLevel}, atLevel(model.PolicyLevel),
		CreateNetwork{model.Network{
			ID: on.Network, Spec: model.NetworkSpec{Name: "open", Driver: "overlay", Attachable: true},
		}},
		AllocateNetwork{on.Network, 4098, []model.Subnet{
			{Prefix: netip.MustParsePrefix("10.0.2.0/24"), Gateway: netip.MustParseAddr("10.0.2.1")},
		}},
		CreateService{model.Service{ID: id[model.ServiceID]("db"), Spec: model.ServiceSpec{
			Name: "db", Mode: model.External, Networks: []model.NetworkAttachment{on}, AllowFrom: []string{"web"},
		}}},
		join, atLevel(2))
	if left := s.endpointsOf(join.Sandbox); len(left) > 0 || s.Check() != nil {
		t.Errorf("after the downgrade: %v, %v", left, s.Check())
	}
	refused(t, s, epoch, join, FailedPrecondition, "too old")
}

func TestOlderNodeHasNoTaskWithAnEgressPolicy(t *testing.T) {
	const older = model.EgressLevel - 1
	s := apply(t, populated(t), RaiseLevel{model.EgressLevel}, atLevel(older))
	v, _ := s.Service(id[model.ServiceID]("svc"))
	v.Spec.AllowTo = []string{model.NoDestination}
	restrict := UpdateService{ID: v.ID, Spec: v.Spec}
	refused(t, s, epoch, restrict, FailedPrecondition, "too old")
	s = apply(t, s, atLevel(model.EgressLevel), restrict, atLevel(older))
	if task, _ := s.Task(id[model.TaskID]("task")); task.Status.State != model.TaskOrphaned {
		t.Errorf("after the downgrade: %v", task)
	}
}
