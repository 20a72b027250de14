package findings

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// unplaced reports tasks that wait for a node or for an address.
func (in Input) unplaced(s swarmnet.Service, status swarmnet.ServiceStatus) (out []Finding) {
	o := ServiceObject(s)
	if s.Spec.Mode.PerNode() && status.Desired == 0 {
		if found, cure := in.whyNoNode(s); found != "" {
			return []Finding{o.wrong("placement", found, cure)}
		}
	}
	var causes byCause
	for _, p := range status.Problems {
		t := in.View.Shared().Task(p.Task)
		if _, waits := swarmnet.WaitingSlot(p.Reason); waits {
			found, cure, _ := strings.Cut(p.Reason, "): ")
			if !swarmnet.AwaitsDecision(p.Reason) {
				cure = "bring the node back; or " + cure
			}
			out = append(out, o.wrong("slots", found+")", cure))
			continue
		}
		switch {
		case t == nil || !p.Failed:
		case t.Status.State < swarmnet.TaskAssigned:
			found, cure := in.whyPending(s, p.Reason)
			causes.add(in.label(t), o.wrong("placement", found, cure))
		case !t.Status.State.Terminal() && in.View.NodeDown(t.Node):
			causes.add(in.label(t), o.wrong("placement", p.Reason, "bring the node back, or wait for the next task"))
		}
	}
	return append(out, causes.all()...)
}

// whyNoNode explains why no active node meets the constraints of a service. found is empty if one does.
func (in Input) whyNoNode(s swarmnet.Service) (found, cure string) {
	placement, nodes := s.Spec.Task.Placement, slices.Collect(in.View.Nodes())
	for _, text := range placement.Constraints {
		c, err := swarmnet.ParseConstraint(text)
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
	nodes = slices.DeleteFunc(nodes, func(n swarmnet.Node) bool { return !matches(n) })
	if len(nodes) == 0 {
		return "no node meets all of --constraint " + few(placement.Constraints),
			update(s, "--constraint-rm", "CONSTRAINT")
	}
	var states []string
	cure = "bring such a node back"
	for _, n := range nodes {
		switch {
		case !ready(&n):
			states = append(states, n.Name()+" is "+n.Status.State.String())
		case n.Spec.Availability == swarmnet.AvailabilityActive:
			return "", ""
		default:
			states = append(states, n.Name()+" has the availability "+n.Spec.Availability.String())
			cure = command("swarmnet", "node", "update", "--availability", "active", n.Name())
		}
	}
	return "no node that may run it is active: " + few(states), cure
}

// whyPending returns the cause and the cure for a message of the allocator or the scheduler.
func (in Input) whyPending(s swarmnet.Service, message string) (found, cure string) {
	if found, cure, full := strings.Cut(message, "no free address: "); full {
		return found + "no free address", cure
	}
	if found, cure := in.whyNoNode(s); found != "" {
		return found, cure
	}
	var cures []string
	for _, c := range []struct{ sign, cure string }{
		{"memory left to reserve", "reserve less with " + update(s, "--reserve-memory", "SIZE")},
		{"CPU left to reserve", "reserve less with " + update(s, "--reserve-cpu", "CPUS")},
		{"as one node may have", "lift the limit with " + update(s, "--replicas-max-per-node", "0")},
		{"host port", "run one task for each free node with " + update(s, "--replicas", "NUMBER")},
		{"containerd", "install and start containerd on a node"},
		{"cannot limit", "follow the note of the check limits on a node"},
		{"too old", "upgrade a node"},
	} {
		if strings.Contains(message, c.sign) {
			cures = append(cures, c.cure)
		}
	}
	if cures == nil && !strings.Contains(message, "no suitable node") {
		return message, "remove that cause; the task then starts by itself"
	}
	return message, strings.Join(append(cures, "add a suitable node"), ", or ")
}
