package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// BindGroup returns first, a service that a deploy keeps on one node for its bind mounts, followed by the services that
// share its data there.
func BindGroup(v *state.State, first model.Service) []model.Service {
	group := []model.Service{first}
	added := map[model.ServiceID]bool{first.ID: true}
	for i := 0; i < len(group); i++ {
		// peers are an owner and its sidecars, which share a network namespace.
		peers := v.Shared().NetworkGroup(&group[i])
		memberSpec := group[i].Spec.Task
		for s := range v.Services() {
			isCandidate := !added[s.ID] && !s.Removing && binds.Node(s.Spec) == binds.Node(first.Spec)
			peer := s.Spec.Task.HasData() && slices.Contains(peers, v.Shared().Service(s.ID))
			if isCandidate && (peer || mountsDataOf(s.Spec.Task, memberSpec) || mountsDataOf(memberSpec, s.Spec.Task)) {
				added[s.ID] = true
				group = append(group, s)
			}
		}
	}
	return group
}

// mountsDataOf reports whether t mounts a folder or a volume to which writer writes.
func mountsDataOf(t, writer model.TaskSpec) bool {
	folder := func(m model.Mount) bool { return m.Type == model.MountBind && binds.WritesTo(writer, m.Source) }
	volume := func(u model.VolumeUse) bool { return slices.Contains(writer.WritableVolumes(), u.Name) }
	return slices.ContainsFunc(t.Mounts, folder) || slices.ContainsFunc(t.LocalVolumes(), volume)
}

// BindTargets returns the other nodes that could run a BindGroup now.
func BindTargets(v *state.State, group []model.Service) (nodes []model.Node) {
	for n := range v.Nodes() {
		usable := n.Status.State == model.NodeReady && n.Spec.Availability == model.AvailabilityActive
		excludes := func(s model.Service) bool {
			// A move replaces the constraint on the old node with one on n.
			suits := binds.Moved(s.Spec, n.ID).Task.Placement.Matcher()(n) && n.HasDevicesOf(s.Spec.Task)
			linked := v.CheckLinks(s.Spec.Networks, s.Spec.Task.Placement, &n) == nil // n can join its macvlan networks
			return n.ID == binds.Node(s.Spec) || !suits || !linked
		}
		if usable && n.Description.Containerd != "" && !slices.ContainsFunc(group, excludes) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
