package findings

import (
	"cmp"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// unplaced reports tasks that wait for a node or for an address.
func (in Input) unplaced(s model.Service, status model.ServiceStatus) (out []Finding) {
	o := ServiceObject(s)
	if s.Spec.Mode.PerNode() && status.Desired == 0 {
		if found, cure := in.whyNoNode(s); found != "" {
			return []Finding{o.wrong("placement", found, cure)}
		}
	}
	var causes byCause
	for _, p := range status.Problems {
		t := in.View.Shared().Task(p.Task)
		if t != nil && p.Cause.SlotWaits() {
			f := Finding{Object: o, Finding: doctor.WaitingSlot(p)}
			slot, _ := in.View.Slot(s.ID, t.Slot)
			switch restore := volumeplacement.In(in.View).RestoreAdvice(t); {
			case in.lacksFileSystem(t, slot.Node):
				f.Cure = p.Cause.Advice
			case restore == "" || slot.Node == "":
			case in.View.Shared().Node(slot.Node) == nil:
				f.Cure = restore + "; or " + p.Cause.Advice
			case in.View.NodeDown(slot.Node):
				f.Cure = "bring the node back; or, if its disk is lost, " + restore + "; or " + p.Cause.Advice
			}
			out = append(out, f)
			continue
		}
		switch {
		case t == nil && p.Cause.Code == model.CauseOwner:
			out = append(out, o.wrong("placement", p.Reason, in.fix(s, new(s.NextTask(0)), p.Cause)))
		case p.Cause.Code == model.CauseAwaitsMember:
			out = append(out, o.note("members", p.Cause.WithoutAdvice(p.Reason), in.fix(s, t, p.Cause)))
		case t == nil || !p.Failed:
		case p.Cause.Code == model.CauseSecondWriter:
			causes.add(in.label(t), awaitsWriter(s, p))
		case t.Status.State < model.TaskAssigned, p.Cause.Code == model.CauseNoTunnel:
			found, cure := in.whyPending(s, t)
			causes.add(in.label(t), o.wrong("placement", found, cure))
		case !t.Status.State.Terminal() && in.View.NodeDown(t.Node):
			causes.add(in.label(t),
				o.wrong("placement", p.Reason, "bring the node back, or wait for the task to be replaced"))
		}
	}
	return append(out, causes.all()...)
}

// lacksFileSystem reports whether a node is up, but has not mounted the file system of one of a task's bind mounts.
func (in Input) lacksFileSystem(t *model.Task, node model.NodeID) bool {
	n := in.View.Shared().Node(node)
	takesTasks := n != nil && n.Status.State == model.NodeReady && n.Spec.Availability == model.AvailabilityActive
	return takesTasks && slices.ContainsFunc(t.Spec.Mounts, func(m model.Mount) bool {
		source, _ := in.View.BindSource(m.Source, node)
		return source.State == model.BindUnmounted
	})
}

// whyNoNode explains why no active node meets the constraints of a service. found is empty if one does.
func (in Input) whyNoNode(s model.Service) (found, cure string) {
	placement, nodes := s.Spec.Task.Placement, slices.Collect(in.View.Nodes())
	for _, text := range placement.Constraints {
		c, err := model.ParseConstraint(text)
		if err != nil || slices.ContainsFunc(nodes, c.Match) {
			continue
		}
		cure = update(s, "--constraint-rm", text)
		if label, ok := strings.CutPrefix(c.Key, "node.labels."); ok && !c.Not {
			cure += ", or " + command("swarmnet", "node", "update", "--label-add", label+"="+c.Value, "NODE")
		}
		return "no node meets --constraint " + text, cure
	}
	if !slices.ContainsFunc(nodes, placement.HasPlatformOf) {
		return "its image is only for " + few(placement.Platforms), update(s, "--image", "IMAGE")
	}
	matches := placement.Matcher()
	nodes = slices.DeleteFunc(nodes, func(n model.Node) bool { return !matches(n) })
	if len(nodes) == 0 {
		return "conflicting constraints: each matches some node, but no node matches all of " + few(placement.Constraints),
			"remove one of them with " + update(s, "--constraint-rm", "CONSTRAINT")
	}
	var states []string
	cure = "bring such a node back"
	for _, n := range nodes {
		switch {
		case !ready(&n):
			states = append(states, n.Name()+" is "+n.Status.State.String())
		case n.Spec.Availability == model.AvailabilityActive:
			return "", ""
		default:
			states = append(states, n.Name()+" has the availability "+n.Spec.Availability.String())
			cure = command("swarmnet", "node", "update", "--availability", "active", in.ref(n))
		}
	}
	return "no node that may run it is active: " + few(states), cure
}

// whyPending returns the cause and the fix for a task that the allocator or the scheduler has explained.
func (in Input) whyPending(s model.Service, t *model.Task) (found, cure string) {
	why := t.Status.Why()
	if found, cure := in.whyNoNode(s); found != "" && why.Advice == "" {
		return found, cure
	}
	cure = cmp.Or(in.fix(s, t, why), "fix that, and the task starts automatically")
	return why.WithoutAdvice(t.Status.Message), cure
}
