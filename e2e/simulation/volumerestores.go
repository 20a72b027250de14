package simulation

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// sparePrefix begins the name of a volume to which a service is switched by mistake.
const sparePrefix = "spare-"

// saysUnconfirmed matches the note of an activation that has not waited for its node.
var saysUnconfirmed = regexp.MustCompile(`has not confirmed the activation`)

// RunWithRestores is RunWithVolumes with hosts that are lost with their disks, activated imports, and rollbacks to a
// former volume.
func RunWithRestores(seed uint64) (failures, trace []string) {
	s := withData(seed)
	s.drawsRestores = true
	return s.runVolumeUsers(0)
}

func (s *schedule) drawRestore() {
	if !s.drawsRestores {
		return
	}
	switch s.rnd.IntN(16) {
	case 0:
		s.replaceHost(s.nodes[managers+s.rnd.IntN(len(s.nodes)-managers)])
	case 1, 2, 3:
		s.importAndActivate(s.someNode(), s.someVolume())
	case 4:
		s.switchAndRollBack()
	}
}

// replaceHost removes a worker, and joins a machine with empty disks. Its data is still expected until a command says
// otherwise.
func (s *schedule) replaceHost(n *node) {
	if !s.connected(n) {
		return
	}
	s.note("%s is lost with its disk", n.name)
	n.powerOff()
	s.model.lost(n)
	n.volumes = volumes{dirs: map[string]directory{}, changes: n.volumes.changes}
	s.group.commit([]state.Command{state.RemoveNode{ID: n.id, Force: true}})
	s.rejoin(n)
}

// importAndActivate restores a volume on a node, and then the volumes that the command asks for.
func (s *schedule) importAndActivate(n *node, name string) {
	req := &pb.ActivateVolumeRequest{Name: name, Node: string(n.id), Stop: s.rnd.IntN(4) > 0}
	api := controlapi.New(leaderBackend{g: s.group}) // it remembers the activations that wait
	imported := map[string]write{}
	for s.connected(n) && !n.mounts(req.GetName()) && s.model.usedByService(req.GetName()) {
		name := req.GetName()
		if s.activate(api, req, true) == nil {
			return
		}
		s.note("import --activate %s on %s", name, n.name)
		s.model.deleted(n, name)
		delete(n.volumes.unmounted, name)
		s.model.count++
		imported[name] = s.model.count
		s.install(n, name, imported[name], false)
		s.run(time.Second)
		if c, _ := s.group.truth().Volume(name, n.id); !c.Imported || !s.connected(n) { // the call would wait
			return
		}
		before := s.group.truth()
		answer := s.activate(api, req, false)
		if len(answer.GetAwaited()) > 0 {
			req.Name = answer.GetAwaited()[0]
			continue
		}
		if answer != nil {
			for name := range imported {
				s.model.beforeActivation(name)
			}
			s.model.hears(slices.DeleteFunc(answer.GetNotes(), saysUnconfirmed.MatchString))
			for _, name := range sorted(imported) {
				s.model.activated(n, name, imported[name])
			}
			s.awaitConfirmation(n, before)
		}
		return
	}
}

// awaitConfirmation stands for the last part of the real call, which waits until the node knows of the activation.
func (s *schedule) awaitConfirmation(n *node, before *state.State) {
	unconfirmed := func(c *model.VolumeCopy) bool {
		was, _ := before.Volume(c.Name, n.id)
		return c.Imported && c.Generation > was.Generation
	}
	const calmAfter = 3 * time.Minute // all outages have ended by then
	for end := s.now + calmAfter; s.now < end; s.run(10 * time.Millisecond) {
		if !slices.ContainsFunc(slices.Collect(s.group.truth().Shared().VolumesByNode(n.id)), unconfirmed) {
			return
		}
	}
	s.fail("%s does not confirm the activation", n.name)
}

// activate returns nil if the request is refused.
func (s *schedule) activate(api *controlapi.Server, req *pb.ActivateVolumeRequest, dryRun bool,
) *pb.ActivateVolumeResponse {
	_, ctx := s.api()
	// The call must not wait, because the model has to hear its notes before any task starts.
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	req.DryRun = dryRun
	answer, err := api.ActivateVolume(ctx, req)
	if err != nil {
		s.note("activating %s is refused: %v", req.GetName(), err)
		return nil
	}
	return answer
}

// switchAndRollBack gives a service a new volume, prunes all nodes, and rolls the service back.
func (s *schedule) switchAndRollBack() {
	v, exists := s.group.truth().ServiceByName("db-" + s.someVolume())
	if !exists || v.Removing || !v.Update.Settled() || s.group.leader == nil {
		return
	}
	s.note("%s gets a new volume", v.Spec.Name)
	v.Spec.Task.Mounts = slices.Clone(v.Spec.Task.Mounts)
	v.Spec.Task.Mounts[0].Source = sparePrefix + model.ShortID(s.id("volume"))
	v.Spec.Task.Mounts[0].Target += "-new" // an empty volume at the same path would be refused
	api, ctx := s.api()
	req := &pb.UpdateServiceRequest{Ref: string(v.ID), Spec: wire.ServiceSpecToProto(v.Spec)}
	s.allowingSplit(req.GetSpec(), func() (*pb.Service, error) { return api.UpdateService(ctx, req) })
	s.run(s.between(0, 15*time.Second))
	for _, n := range s.nodes {
		s.prune(n)
	}
	for s.group.leader == nil {
		s.run(time.Second)
	}
	s.note("%s is rolled back", v.Spec.Name)
	api, ctx = s.api()
	s.succeeds(api.RollbackService(ctx, &pb.ObjectRef{Ref: string(v.ID)}))
}
