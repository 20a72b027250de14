package scheduler

import (
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// DeployedService is a service that a deploy is going to create or update.
type DeployedService struct {
	Spec  model.ServiceSpec
	Binds []volumeplacement.PlannedBind
	LANs  []model.NetworkSpec // its macvlan networks, which need not exist yet
}

// PlanBinds tells what will become of the bind mounts of a deploy. It changes the draft, which must have fresh reports
// about their sources, and must never be proposed.
func PlanBinds(d *state.Draft, services []DeployedService, preferred model.NodeID) volumeplacement.BindPlan {
	var planned []volumeplacement.PlannedService
	for _, s := range services {
		standIn := standInFor(d.View(), s.Spec, model.DeriveID("planned", s.Spec.Name), "stand-in")
		spec := &standIn.Spec
		spec.Mode, spec.Replicas, spec.MaxConcurrent = s.Spec.Mode, s.Spec.Replicas, s.Spec.MaxConcurrent
		spec.Task.Restart = s.Spec.Task.Restart
		spec.Ports = model.HostPorts(s.Spec.Ports)
		var store state.Command = state.CreateService{Service: standIn}
		was, exists := d.View().ServiceByName(s.Spec.Name)
		if exists {
			standIn.ID = was.ID
			store = state.UpdateService{ID: was.ID, Spec: *spec}
		}
		if d.Do(store).Err == nil { // otherwise the deploy gets the rejection when it checks its changes
			planned = append(planned, volumeplacement.PlannedService{
				ID: standIn.ID, Was: was.Spec.Task, Binds: s.Binds, LANs: s.LANs,
			})
		}
	}
	return volumeplacement.PlanBinds(d, planned, room{newPlanner(d)}, preferred)
}

// room implements volumeplacement.Room.
type room struct{ *planner }

func (r room) Fits(tasks []*model.Task, id model.NodeID) bool {
	node := r.nodeNumbers[id]
	isUnfit := func(t *model.Task) bool { return r.draft.View().CheckFit(*t, *r.nodes[node]) != nil }
	return tasks == nil || (!slices.ContainsFunc(tasks, isUnfit) && r.checkRoom(node, tasks...) == nil)
}

func (r room) Take(tasks []*model.Task, id model.NodeID) {
	node := r.nodeNumbers[id]
	for _, t := range tasks {
		r.roomSetAside[node] = addResources(r.roomSetAside[node], t.Spec.Resources.Reservations)
	}
}
