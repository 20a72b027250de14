package agent

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/spec/secrets"
	"github.com/swarmnet/swarmnet/model"
)

// A node lists two kinds of workload, both as model.Sandbox. Tasks belong to services, and the managers assign them.
// Sandboxes are standalone containers, which belong to the node alone and are in its local state.

// Assigned returns the managers' assignments for this node. On a node outside any cluster, they are empty.
func (a *Agent) Assigned() model.AssignmentSet {
	r, _ := a.currentAssignments()
	return r.Set
}

// Tasks returns the services' tasks on this node with their endpoints, in the form of sandboxes, ordered by name.
func (a *Agent) Tasks() []model.Sandbox { return a.assignedTasks(everyTask) }

func everyTask(model.TaskID, string) bool { return true }

func (a *Agent) assignedTasks(wanted func(id model.TaskID, name string) bool) []model.Sandbox {
	localState, _ := a.readLocalState()
	assignments, _ := a.currentAssignments()
	set := local.Merge(assignments.Set, localState) // adds the endpoints that services' tasks have on the node's bridge
	var out []model.Sandbox
	for id, t := range set.Tasks {
		if t.Standalone() || !wanted(id, t.Name()) {
			continue
		}
		workload := a.parts.executor.Status(id)
		if workload.Phase == executor.Absent && t.Status.State.Terminal() {
			continue
		}
		sb := asSandbox(set, t, workload)
		if seen, ok := a.taskLog.Get(id); ok { // the node's own record is newer than the status from the managers
			sb.Status.Health = seen.Status.Health
		}
		// While no manager has answered after a boot, show why a task from the disk does not start.
		if !assignments.Live {
			why, _ := a.resumer.holdReason(id)
			sb.Status.Message = cmp.Or(sb.Status.Message, why)
		}
		out = append(out, sb)
	}
	slices.SortFunc(out, func(x, y model.Sandbox) int { return cmp.Compare(x.Spec.Name, y.Spec.Name) })
	return out
}

// Labels that mark the tasks of services among sandboxes.
const (
	LabelService = desired.LabelService
	LabelTask    = "swarmnet.task"
)

func asSandbox(set model.AssignmentSet, t model.Task, workload executor.Status) model.Sandbox {
	sb := model.Sandbox{
		ID: t.ID, Meta: t.Meta, Wanted: t.Wanted(), Status: t.Status,
		Started: workload.StartedAt, Finished: workload.EndedAt,
		Spec: model.SandboxSpec{Name: t.Name(), Task: t.Spec, Networks: t.Attachments()}, ServiceID: t.Service,
	}
	if model.OnHost(t.Networks) {
		sb.Spec.Mode, sb.Spec.Networks = model.ModeHost, nil
	}
	if t.Spec.NetworkMode == model.DriverNone {
		sb.Spec.Mode = model.ModeNone
	}
	if t.Owner != "" {
		sb.Spec.Mode = model.ModeShared
		sb.Spec.SharedWith = t.Owner
	}
	sb.Spec.Task.Labels = maps.Clone(t.Spec.Labels)
	if sb.Spec.Task.Labels == nil {
		sb.Spec.Task.Labels = map[string]string{}
	}
	sb.Spec.Task.Labels[LabelService], sb.Spec.Task.Labels[LabelTask] = t.ServiceName, string(t.ID)
	switch {
	case workload.Phase == executor.Running:
		sb.State, sb.Status.PID = model.SandboxRunning, workload.PID
	case workload.Phase == executor.Lost:
		sb.State, sb.Status.ExitCode = model.SandboxExited, executor.ExitKilled
	case workload.Phase >= executor.Ended || t.Status.State.Terminal():
		sb.State, sb.Status.ExitCode = model.SandboxExited, workload.ExitCode
	case workload.Phase == executor.Absent && secrets.For(t, set.Secrets).Missing:
		sb.Status.Message = task.NoSecrets // t.Status lacks it, because no manager has received the report
	}
	for _, p := range t.Ports {
		if p.Mode == model.PublishHost && p.Published != 0 {
			sb.Ports = append(sb.Ports, p)
		}
	}
	sb.Endpoints = endpointsOf(set, t.ID, t.Attachments())
	return sb
}

// endpointsOf returns the endpoints of a task, in the order of its networks.
func endpointsOf(set model.AssignmentSet, id model.TaskID, order []model.NetworkAttachment) []model.Endpoint {
	var out []model.Endpoint
	for _, ep := range set.Endpoints {
		if ep.Task == id {
			out = append(out, ep.Endpoint)
		}
	}
	return sortByNetwork(out, order)
}

// sortByNetwork sorts endpoints by the order of their networks. Endpoints on other networks come last.
func sortByNetwork(endpoints []model.Endpoint, order []model.NetworkAttachment) []model.Endpoint {
	place := func(ep model.Endpoint) int {
		i := slices.IndexFunc(order, func(a model.NetworkAttachment) bool { return a.Network == ep.Network })
		if i < 0 {
			i = len(order)
		}
		return i
	}
	slices.SortFunc(endpoints, func(x, y model.Endpoint) int {
		return cmp.Or(cmp.Compare(place(x), place(y)), cmp.Compare(x.ID, y.ID))
	})
	return endpoints
}

// Sandboxes returns the node's own sandboxes by name, including their endpoints on networks of the cluster.
func (a *Agent) Sandboxes() []local.Sandbox {
	if a.cfg.Local == nil {
		return nil
	}
	state := a.cfg.Local.Read()
	out := state.SortedSandboxes()
	for i, sb := range out {
		out[i] = a.completeSandbox(state, sb)
	}
	return out
}

// Sandbox returns one of the node's own sandboxes by its id, name, or a unique prefix of its id.
func (a *Agent) Sandbox(ref string) (local.Sandbox, error) {
	state := a.cfg.Local.Read()
	sb, err := state.Sandbox(ref)
	if err != nil {
		return sb, err
	}
	return a.completeSandbox(state, sb), nil
}

// completeSandbox adds the endpoints from the managers to a sandbox, and a message if it shares a stopped sandbox's
// network stack.
func (a *Agent) completeSandbox(state local.State, sb local.Sandbox) local.Sandbox {
	isClusterNetwork := func(n model.NetworkAttachment) bool { _, isLocal := state.Networks[n.Network]; return !isLocal }
	if slices.ContainsFunc(sb.Spec.Networks, isClusterNetwork) {
		set := a.Assigned()
		all := slices.Clone(sb.Endpoints)
		for _, ep := range endpointsOf(set, sb.ID, nil) {
			if ep.Node == set.Self {
				all = append(all, ep)
			}
		}
		for _, att := range sb.Spec.Networks {
			_, known := set.Networks[att.Network]
			listed := slices.ContainsFunc(all, func(ep model.Endpoint) bool { return ep.Network == att.Network })
			if known && !listed && !sb.Active() { // it gets its addresses when it starts
				all = append(all, model.Endpoint{Network: att.Network, Task: sb.ID, Aliases: att.Aliases})
			}
		}
		all = sortByNetwork(all, sb.Spec.Networks)
		// Routed marks the endpoint with the default route.
		needs := local.RouteNeeds(sb.Spec.Task, sb.Spec.Ports)
		sb.Endpoints = local.Routed(all, sb.Spec.Networks, needs, func(id model.NetworkID) model.Network {
			if n, isLocal := state.Networks[id]; isLocal {
				return n.Network
			}
			return set.Networks[id]
		})
	}
	owner := state.Sandboxes[sb.Spec.SharedWith]
	sharesSandbox := sb.Spec.Mode == model.ModeShared && sb.Follows == "" // its owner is not a service's task
	if sharesSandbox && sb.State == model.SandboxRunning && owner.State != model.SandboxRunning {
		sb.Status.Message = fmt.Sprintf("running; %s, whose network stack it uses, has stopped", owner.Spec.Name)
	}
	return sb
}
