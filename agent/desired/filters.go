package desired

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// LabelService is the label with which a sandbox joins an external service.
const LabelService = "swarmnet.service"

// addFilters sets the policies of tasks. It needs the whole set, because a policy names other services.
//
// A sandbox has the policy of the service in its label even before it has joined. An engine tells the labels only after
// the start. Until then, a container that might join a service with a policy accepts no new connections.
func addFilters(set model.AssignmentSet, tasks []Task) {
	filters := policy.Filters{Set: set}
	for i, t := range tasks {
		tasks[i].Sandbox.AllowTo = set.Services[t.Service].Spec.AllowTo
		if t.Sandbox.OnlyReplies() { // a policy only restricts, so it cannot open what the networks close
			tasks[i].Sandbox.AllowTo = []string{model.NoDestination}
		}
		service := t.In()
		if service == "" {
			service = Labelled(set, t.Task).ID
		}
		tasks[i].Filter = filters.For(service, t.Endpoints)
		if service != "" || t.Stack.Adoption == nil || !t.Stack.Adoption.Moving() {
			continue
		}
		for _, v := range set.Services {
			arrives := func(c model.Claim) bool { return c.Moving && v.On(c.Network) }
			if v.Spec.HasPolicy() && mayJoin(t.Task, v) && slices.ContainsFunc(t.Stack.Adoption.Claims, arrives) {
				tasks[i].Filter = &policy.Filter{Undecided: true}
			}
		}
	}
}

// Labelled returns the service that a sandbox names in its label, if it can join that. Otherwise it returns zero.
func Labelled(set model.AssignmentSet, t model.Task) model.Service {
	if name := t.Spec.Labels[LabelService]; name != "" {
		for _, v := range set.Services {
			if v.Spec.Name == name && mayJoin(t, v) {
				return v
			}
		}
	}
	return model.Service{}
}

func mayJoin(t model.Task, v model.Service) bool {
	on := func(a model.NetworkAttachment) bool { return v.On(a.Network) }
	return !v.Spec.Mode.OwnsTasks() && !v.Removing && slices.ContainsFunc(t.Networks, on)
}
