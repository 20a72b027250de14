package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// cacheVolume is the volume of the services that ask for a failover.
const cacheVolume = "cache"

// slotTemplate ends the name of a volume that each slot has for itself.
const slotTemplate = "{{.Task.Slot}}"

// RunWithVolumes simulates the commands of users who have data, mixed with outages. See volumeModel for what must hold.
func RunWithVolumes(seed uint64) (failures, trace []string) { return withData(seed).runVolumeUsers(0) }

// RunWithMoves is RunWithVolumes with users who also move volumes.
func RunWithMoves(seed uint64) (failures, trace []string) { return withData(seed).runVolumeUsers(8) }

func (s *schedule) runVolumeUsers(moves int) (failures, trace []string) {
	s.model = &volumeModel{w: s.World, byName: map[string]*expectation{}, removedAt: map[model.ServiceID]uint64{}}
	s.deploy(3)
	s.run(5 * time.Second)
	backup := s.group.truth()
	for range 50 {
		switch n := s.someNode(); s.rnd.IntN(30 + moves) {
		case 0:
			s.restoreAndRejoin(backup)
		case 1:
			s.rejoin(s.nodes[managers+s.rnd.IntN(len(s.nodes)-managers)])
		case 2, 3:
			s.user(s.availability(n))
		case 4, 5, 6:
			s.followAdvice()
		case 7, 8, 9:
			s.prune(n)
		case 10:
			s.runSandbox(n)
		case 11:
			s.kill(n)
		case 12:
			s.reboot(n)
		case 13, 14:
			s.outage()
		case 15, 16, 17:
			s.deploy(1 + s.rnd.IntN(4)/3)
		case 18, 19, 20, 21, 22, 23, 24, 25:
			s.edit(n)
		case 26:
			s.note("the cluster is backed up")
			backup = s.group.truth()
		case 27:
			s.importBackup(n)
		case 28:
			s.bootWithoutDisk(n)
		case 29:
			s.forceRemove(n)
		default:
			_ = s.move(s.someVolume()+[]string{"", "", "1"}[s.rnd.IntN(3)], n, true) // many are refused
		}
		s.changeDriver()
		s.drawRestore()
		s.run(s.between(0, 4*time.Second))
	}
	s.installDrivers()
	s.freeGroups()
	s.cancelMoves()
	s.recover()
	s.model.allRead()
	return s.failures, s.trace
}

func (s *schedule) someNode() *node    { return s.nodes[s.rnd.IntN(len(s.nodes))] }
func (s *schedule) someVolume() string { return []string{"a", "b"}[s.rnd.IntN(2)] }

func volumeMount(name string, readOnly bool) model.Mount {
	return model.Mount{Type: model.MountVolume, Source: name, Target: "/" + name[:1], ReadOnly: readOnly}
}

// someService returns the spec of a service with data.
func (s *schedule) someService() model.ServiceSpec {
	kinds := []string{"db", "db", "app", "reader", "job", "members", "backup", "pinned", "cache"}
	kind := kinds[s.rnd.IntN(len(kinds))]
	volume := s.someVolume()
	spec := model.DefaultServiceSpec()
	spec.Name = kind + "-" + volume
	spec.Update.Monitor = time.Second
	spec.Update.FailureAction = model.FailureContinue
	spec.Rollback = spec.Update
	t := &spec.Task
	t.Container = &model.Container{Image: "x"}
	s.drawHost(t.Container)
	t.StopGracePeriod = 5 * time.Second
	t.Restart.Delay = 0
	t.Mounts = []model.Mount{volumeMount(volume, kind == "reader")}
	switch kind {
	case "app":
		others := []model.Mount{
			{Type: model.MountBind, Source: "/srv"}, {Type: model.MountBind, Source: "/etc", ReadOnly: true},
			{Type: model.MountVolume}, {Type: model.MountTmpfs},
		}
		t.Mounts = append(t.Mounts, others[s.rnd.IntN(len(others))])
		t.Mounts[1].Target = "/other"
	case "job":
		spec.Mode = model.ReplicatedJob
		t.Restart.Condition = model.RestartOnFailure
		t.Mounts[0].ReadOnly = s.rnd.IntN(2) == 0
	case "members":
		spec.Replicas = 2
		t.Mounts[0].Source += slotTemplate
	case "backup":
		t.Mounts = []model.Mount{volumeMount("a", true), volumeMount("b", true)}
	case "pinned":
		t.Placement.Constraints = []string{"node.hostname==" + s.someNode().name}
	case "cache":
		t.Mounts[0].Source = cacheVolume
		t.NodeLoss.Action = model.NodeLossReplace
	}
	return spec
}

// deploy creates the services of a stack whose names are free, in the way of our client or of Docker's.
func (s *schedule) deploy(count int) {
	var specs []model.ServiceSpec
	for range count {
		spec := s.drawAddress(s.someService())
		_, taken := s.group.truth().ServiceByName(spec.Name)
		if !taken && !slices.ContainsFunc(specs, func(o model.ServiceSpec) bool { return o.Name == spec.Name }) {
			specs = append(specs, spec)
		}
	}
	byDocker := s.rnd.IntN(2) == 0
	for i, spec := range specs {
		s.drawOwner(&spec)
		req := &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(spec), MoreMayFollow: byDocker}
		if !byDocker {
			req.Companions = ordered.Map(specs[i+1:], wire.ServiceSpecToProto)
		}
		s.note("deploy %s %v, which writes %v", spec.Name, spec.Task.Placement.Constraints, spec.Task.WritableVolumes())
		s.store(req)
		s.run(s.between(0, time.Second/2))
	}
}

func (s *schedule) store(req *pb.CreateServiceRequest) {
	_, taken := s.group.truth().ServiceByName(req.GetSpec().GetName())
	if api, ctx := s.api(); s.group.leader != nil && !taken {
		s.allowingSplit(req.GetSpec(), func() (*pb.Service, error) { return api.CreateService(ctx, req) })
	}
}

// allowingSplit sends a spec. If its replicas are refused because of their volumes, it follows the advice, and asks for
// a volume on each node.
func (s *schedule) allowingSplit(spec *pb.ServiceSpec, send func() (*pb.Service, error)) {
	spec.Labels = nil
	answer, err := send()
	if err != nil && strings.Contains(err.Error(), ownlabels.PerNodeVolumes) {
		s.note("  with a volume on each node")
		spec.Labels = map[string]string{ownlabels.PerNodeVolumes: "true"}
		for _, m := range spec.GetTask().GetMounts() {
			s.model.separates(m.GetSource())
		}
		answer, err = send()
	}
	s.succeeds(answer, err)
}

// succeeds takes the answer of a command that must not be refused.
func (s *schedule) succeeds(answer *pb.Service, err error) {
	if err != nil {
		s.fail("the command is refused: %v", err)
	}
	if s.model != nil {
		s.model.hears(answer.GetStatus().GetWarnings())
	}
}

// edit changes a service with one of the commands for that.
func (s *schedule) edit(n *node) {
	removing := func(v model.Service) bool { return v.Removing }
	all := slices.DeleteFunc(slices.Collect(s.group.truth().Services()), removing)
	if len(all) == 0 || s.group.leader == nil {
		return
	}
	api, ctx := s.api()
	v := all[s.rnd.IntN(len(all))]
	actions := []string{"rm", "redeploy", "rename", "scale", "scale", "constrain", "update", "rollback", "release"}
	action := actions[s.rnd.IntN(len(actions))]
	if s.refusedInGroup(v, action) {
		return
	}
	s.note("%s %s (%s)", action, v.Spec.Name, n.name)
	switch action {
	case "rm":
		s.removeService(v.ID)
		return
	case "rename":
		v.Spec.Name += "2"
		fallthrough
	case "redeploy":
		s.removeService(v.ID)
		s.store(&pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(v.Spec)})
		return
	case "rollback":
		if v.Previous != nil {
			s.succeeds(api.RollbackService(ctx, &pb.ObjectRef{Ref: string(v.ID)}))
		}
		return
	case "release": // it may be refused, because nothing has advised it
		req := &pb.ReleaseSlotRequest{Service: string(v.ID), Slot: 1, Node: string(n.id), Stop: s.rnd.IntN(2) == 0}
		answer, _ := api.ReleaseSlot(ctx, req)
		s.succeeds(answer, nil)
		return
	case "scale":
		v.Spec.Replicas = []uint32{1, 2 * s.rnd.Uint32N(2), 1}[v.Spec.Replicas]
		if v.Spec.ChoosesAddresses() {
			v.Spec.Replicas = min(v.Spec.Replicas, 1)
		}
		s.note("  to %d", v.Spec.Replicas)
	case "constrain":
		v.Spec.Task.Placement.Constraints = []string{"node.hostname==" + n.name}
	case "update":
		v.Spec.Task.ForceUpdate++
		v.Spec.Task.Placement.Constraints = nil
	}
	req := &pb.UpdateServiceRequest{Ref: string(v.ID), Spec: wire.ServiceSpecToProto(v.Spec)}
	s.allowingSplit(req.GetSpec(), func() (*pb.Service, error) { return api.UpdateService(ctx, req) })
}

func (s *schedule) removeService(id model.ServiceID) {
	s.commits(state.RemoveService{ID: id})
	s.model.removedAt[id] = s.group.truth().Revision()
}

// restoreAndRejoin restores a backup, and lets the hosts that it does not know join again.
func (s *schedule) restoreAndRejoin(backup *state.State) {
	s.restore(backup)
	s.model.restored()
	for _, n := range s.nodes {
		if _, known := backup.Node(n.id); !known {
			s.rejoin(n)
		}
	}
}

// rejoin lets a worker leave the cluster, and join it as a new node.
func (s *schedule) rejoin(n *node) {
	s.note("%s leaves and joins", n.name)
	n.powerOff()
	clear(n.loads)
	for _, m := range s.nodes[:managers] {
		delete(m.manager.sessions, n.id)
	}
	n.id, n.disk, n.saved = model.NodeID(s.id("node")), model.AssignmentSet{}, false
	s.byID[n.id] = n
	s.group.commit([]state.Command{state.CreateNode{Node: model.Node{ID: n.id}}})
	s.group.reconsider()
	n.powerOn()
}
