package volumeplacement

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Replicas share a volume in Compose, but here each node has its own copy. This file refuses a change that would split
// a volume in this way. For a volume that is split already, it says how to merge the files. The managers record only
// the copy of the first replica (VolumeCopy.Recorded).

// wantsPerNodeVolumes reports whether a spec asks for a volume on each node, by its label or by allowing only one
// replica there.
func wantsPerNodeVolumes(s model.ServiceSpec) bool {
	ownsPort := func(p model.PortSpec) bool { return p.Published != 0 }
	onePerNode := s.Task.Placement.MaxPerNode == 1 || slices.ContainsFunc(model.HostPorts(s.Ports), ownsPort)
	return onePerNode || s.Labels[ownlabels.PerNodeVolumes] == "true"
}

// mayBeSplit reports whether replicas on different nodes get different files from a mount, although its name is the
// same. A placeholder asks for separate volumes, and a device may be shared storage.
func mayBeSplit(v *state.State, m model.Mount) bool {
	local := model.TaskSpec{Mounts: []model.Mount{m}}.LocalVolumes() != nil
	hasDevice := m.Volume != nil && m.Volume.Device != ""
	onServer := slices.ContainsFunc(v.Shared().Copies(m.Source), func(c *model.VolumeCopy) bool { return c.Remote })
	return local && !hasDevice && !onServer && !strings.Contains(m.Source, "{{")
}

// CheckReplicas refuses a spec that adds replicas which may get different volumes of one name.
func CheckReplicas(v *state.State, spec model.ServiceSpec) error {
	owner := spec // a sidecar has the replicas and the nodes of its owner
	if o := v.Shared().Owner(&model.Service{Spec: spec}); o != nil {
		owner = o.Spec
	}
	if owner.Mode != model.Replicated || owner.Replicas < 2 || wantsPerNodeVolumes(owner) {
		return nil
	}
	members := []model.ServiceSpec{spec}
	for _, sidecar := range v.Shared().Sidecars(&model.Service{Spec: spec}) {
		members = append(members, sidecar.Spec)
	}
	for _, member := range members {
		for _, m := range member.Task.Mounts {
			splits := mayBeSplit(v, m) && !wantsPerNodeVolumes(member)
			if splits && !hasHadReplicas(v, member.Name, m.Source, owner.Replicas) && spansNodes(v, owner, members) {
				return fmt.Errorf("the replicas of %s would get a different volume %s on each node: keep them together "+
					"with a constraint such as node.hostname==%s, put the volume on NFS, or allow that with the "+
					"service label %s=true", member.Name, m.Source, hostOfVolume(v, m.Source), ownlabels.PerNodeVolumes)
			}
		}
	}
	return nil
}

// spansNodes reports whether several nodes meet the constraints of an owner and of the services beside it.
func spansNodes(v *state.State, owner model.ServiceSpec, members []model.ServiceSpec) bool {
	f := In(v)
	nodes := f.nodesMatching(f.allNodes(), owner.Task)
	for _, member := range members {
		nodes = f.nodesMatching(nodes, member.Task)
	}
	return len(nodes) > 1
}

// hasHadReplicas reports whether a stored service has that many replicas with a volume, or had them before it was
// scaled down. Such slots return to their nodes.
func hasHadReplicas(v *state.State, service, volume string, replicas uint32) bool {
	for s := range v.Shared().ServicesByVolume(volume) {
		if s.Spec.Name == service {
			last, _ := v.Slot(s.ID, replicas)
			return replicas <= s.Spec.Replicas || last.Used
		}
	}
	return false
}

// hostOfVolume returns the hostname of the node with the current copy of a volume, or a placeholder.
func hostOfVolume(v *state.State, name string) string {
	for _, c := range filter(v.Shared().Copies(name), isCurrent) {
		if n, exists := v.Node(c.Node); exists {
			return n.Description.Hostname
		}
	}
	return "NODE"
}

// isWrittenByExtraReplica reports whether replica 2 or higher has written files to an unrecorded copy. These files
// exist only there.
func isWrittenByExtraReplica(c *model.VolumeCopy) bool {
	slot, _ := strconv.Atoi(strings.TrimPrefix(path.Ext(c.Writer), ".")) // Writer is SERVICE.SLOT
	return slot > 1 && !c.Recorded() && c.MayHaveData()
}

// Split warns that the replicas of a service have different files in a volume. found describes that, and
// fix says what to do. Both are empty if there is nothing to warn of.
func (f Finder) Split(s *model.Service, a Adviser) (found, fix string) {
	if s.Spec.Mode != model.Replicated || wantsPerNodeVolumes(s.Spec) {
		return "", ""
	}
	for _, m := range s.Spec.Task.Mounts {
		if m.ReadOnly || !mayBeSplit(f.state, m) {
			continue
		}
		found, fix = f.describeSplit(s, m, a)
		if found != "" {
			return found, fix + "; if each node is to have its own files, add the label " +
				ownlabels.PerNodeVolumes + "=true"
		}
	}
	return "", ""
}

// describeSplit is Split for one mount. Its fix gathers all replicas and their files on the node of the first slot.
func (f Finder) describeSplit(s *model.Service, m model.Mount, a Adviser) (found, fix string) {
	name := s.Spec.Name
	first := f.volumeTaskOf(new(s.NextTask(1)))
	firstSlotNode := first.slot.Node
	// If that node was removed, there is no node to gather them on until a user has restored the slot's data.
	if firstSlotNode != "" && f.state.Shared().Node(firstSlotNode) == nil {
		return "", ""
	}
	var replicas []*model.Task     // those on other nodes; maxWarnings limits the commands, too
	var exportNodes []model.NodeID // may have files that firstSlotNode lacks
	// `service release` restarts each replica on another node beside the first one.
	for sl := range f.state.Slots(s.ID) {
		apart := firstSlotNode != "" && sl.Node != "" && sl.Node != firstSlotNode
		if apart && sl.Number <= s.Spec.Replicas && len(replicas) < maxWarnings {
			t := s.NextTask(sl.Number)
			t.Spec.Placement.MaxPerNode = 0 // the fix begins by removing that limit
			replicas = append(replicas, &t)
			// The replica's files must be exported if it has been on that node (Used), even if the node has not
			// reported any yet. A recorded copy is not the replica's own.
			if c, _ := f.state.Volume(m.Source, sl.Node); sl.Used && !c.Recorded() {
				exportNodes = append(exportNodes, sl.Node)
			}
		}
	}
	// Replicas that were scaled down or have moved may have left files, too.
	for _, c := range filter(f.state.Shared().Copies(m.Source), isWrittenByExtraReplica) {
		if firstSlotNode != "" && c.Node != firstSlotNode && strings.HasPrefix(c.Writer, name+".") {
			exportNodes = append(exportNodes, c.Node)
		}
	}
	isRemoved := func(id model.NodeID) bool { return f.state.Shared().Node(id) == nil } // so it can export nothing
	exportNodes = slices.DeleteFunc(exportNodes, isRemoved)
	slices.Sort(exportNodes)
	exportNodes = slices.Compact(exportNodes)
	exportNodes = exportNodes[:min(len(exportNodes), maxWarnings-len(replicas))]
	if len(replicas)+len(exportNodes) == 0 {
		return "", ""
	}
	found = fmt.Sprintf("each node has its own volume %s, so a task of %s lacks the files that were written on other "+
		"nodes", m.Source, name)
	if isSingleWriterMount(s, m) {
		return found, "its files cannot be joined or shared: run only one replica, and delete the other nodes' " +
			"volumes when you have saved what you need"
	}
	if s.Spec.Task.Placement.MaxPerNode > 0 {
		fix = "remove the limit of replicas per node; "
	}
	fix += "to join files such as uploads, but never those of a database, "
	steps, err := a.Gather(replicas, firstSlotNode)
	if err != nil {
		return found, fix + fmt.Sprintf("first let %s take all replicas (%v)", f.Name(firstSlotNode), err)
	}
	for _, node := range exportNodes {
		steps = append(steps, fmt.Sprintf("`swarmnet --node %s volume export %s | swarmnet cp - %s.1:%s`",
			f.Name(node), m.Source, name, m.Target))
	}
	fix += "run " + strings.Join(steps, ", ")
	if len(exportNodes) > 0 {
		fix += ", and delete the exported volumes"
	}
	maySpread := s.Spec.Replicas > 1 && len(first.nodesMatching(f.allNodes(), s.Spec.Task)) > 1
	if maySpread {
		fix += "; then keep the replicas on one node by a constraint such as node.hostname==" +
			hostOfVolume(f.state, m.Source) + ", or put the volume on NFS"
	}
	return found, fix
}

// isSingleWriterMount reports whether only one task at a time may write to a mount, as with a database.
func isSingleWriterMount(s *model.Service, m model.Mount) bool {
	// These are the writable mounts of an imaginary task of slot 1.
	return slices.ContainsFunc(sampleWrites(s, 1, firstTask, thisNode), func(w writers.Write) bool {
		return w.Mount.Target == m.Target && allowsOnlyOneWriter(w)
	})
}
