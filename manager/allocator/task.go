package allocator

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// tasks allocates the endpoints of the tasks that have deferred them, and of all new tasks.
func (p *planner) tasks(pass *agenda.Pass) time.Time {
	if pass.Idle() {
		return pass.End()
	}
	p.eachTask(pass, p.view.HeldBack(), p.deferredTask)
	p.eachTask(pass, p.view.Waiting(model.TaskNew), p.newTask)
	return pass.End()
}

// eachTask decides task by task, because an allocation may take the address that a later task has waited for, which
// wakes its service.
func (p *planner) eachTask(
	pass *agenda.Pass, tasks iter.Seq2[model.TaskID, model.ServiceID], plan func(*model.Task),
) {
	for id, service := range tasks {
		if p.d.Full() {
			return
		}
		pass.Look(service, func(w *agenda.Wait) {
			if t := p.view.Task(id); t.Desired <= model.DesireRunning {
				p.wait = w
				plan(t)
			}
		})
	}
}

func (p *planner) newTask(t *model.Task) {
	why := p.allocate(t)
	if why == nil {
		return
	}
	_, isFull := why.(fullError)
	lacksAddress := isFull || why == errAwaitsAddresses
	serves := func(o *model.Task) bool { return o.Wanted() && o.Status.State == model.TaskRunning }
	defers := lacksAddress && p.view.MayDeferEndpoints(t) && p.hasPredecessor(t, serves)
	if !defers || p.d.Do(state.AllocateTask{Task: t.ID}).Err != nil {
		p.explain(t, why)
	}
}

// deferredTask leaves the task's message to its node while a predecessor has the addresses. That waits for the message.
func (p *planner) deferredTask(t *model.Task) {
	if !p.view.AwaitsEndpoints(t) {
		return
	}
	why := p.allocate(t)
	hasEndpoints := func(o *model.Task) bool { return p.view.HasEndpoints(o.ID) }
	if why != nil && t.Status.State >= model.TaskAssigned && !p.hasPredecessor(t, hasEndpoints) {
		p.explain(t, why)
	}
}

// hasPredecessor reports whether another task in the slot of t meets a condition.
func (p *planner) hasPredecessor(t *model.Task, is func(*model.Task) bool) bool {
	for o := range p.view.TasksBeside(t) {
		if o.ID != t.ID && is(o) {
			return true
		}
	}
	return false
}

// allocate gives a task its endpoints, or returns the reason why not.
func (p *planner) allocate(t *model.Task) error {
	p.wait.On(agenda.Networks, agenda.Nodes)
	endpoints, why := p.endpoints(*t)
	if why != nil {
		return why
	}
	if r := p.d.Do(state.AllocateTask{Task: t.ID, Endpoints: endpoints}); r.Err != nil {
		return r.Err
	}
	p.successors.remove(t.ID)
	return nil
}

func (p *planner) explain(t *model.Task, why error) {
	p.d.Do(state.SetTaskMessage{Task: t.ID, Message: why.Error(), Cause: model.CauseOf(why)})
}

var errAwaitsAddresses = model.CausePassing.Errorf(model.AwaitsAddresses)

// endpoints returns an endpoint on each network of a task, or the reason why this is not possible.
func (p *planner) endpoints(t model.Task) ([]model.Endpoint, error) {
	v, ok := p.d.View().Service(t.Service)
	if !ok {
		return nil, errors.New("its service does not exist")
	}
	if model.OnHost(t.Networks) {
		return nil, nil
	}
	if v.Spec.KeepsAddresses() && p.d.View().AddressesTaken(t) {
		return nil, errAwaitsAddresses
	}
	slot, _ := p.d.View().Slot(t.Service, t.Slot)
	attached, err := p.attachments(&t, v.Spec)
	if err != nil {
		return nil, err
	}
	networks := make([]model.Network, len(attached))
	for i, a := range attached {
		n, ok := p.d.View().Network(a.Network)
		switch {
		case !ok:
			return nil, fmt.Errorf("network %s does not exist", model.ShortID(a.Network))
		case !n.Allocated():
			return nil, fmt.Errorf("network %s has no subnet: the cluster's address pools are used up, add one", n.Spec.Name)
		}
		if why := p.awaitsReports(n); why != "" {
			return nil, errors.New(why)
		}
		networks[i] = n
	}
	if v.Allocated != v.SpecVersion {
		for _, n := range networks {
			needsVIP := v.Spec.EndpointMode == model.EndpointVIP && v.On(n.ID) && !n.Spec.LAN
			if !needsVIP || len(v.VIPOn(n.ID)) > 0 {
				continue
			}
			if _, why := p.addrs(n, nil); why != nil {
				return nil, why
			}
		}
		return nil, errors.New("its service has no addresses or ports yet: " +
			"its networks or the range of published ports are used up")
	}
	route := model.ServiceRouteNetwork(networks, model.RouteNeeds{Ports: len(v.Ports) > 0, IPv6: !t.Spec.DisablesIPv6()})
	out := make([]model.Endpoint, 0, len(attached))
	for i, a := range attached {
		addrs, why := p.addrs(networks[i], &t, slices.Concat(a.ChosenAddrs, held(slot, a.Network))...)
		if why = cmp.Or(why, p.awaitChosen(t, networks[i], a.ChosenAddrs)); why != nil {
			return nil, why
		}
		out = append(out, model.Endpoint{
			ID:      model.EndpointIDOf(t.ID, a.Network),
			Network: a.Network, Task: t.ID, Service: t.Service,
			MAC: model.MACFor(addrs[0].Addr()), Addrs: addrs, Aliases: a.Aliases,
			DefaultRoute: a.Network == route,
		})
	}
	return out, nil
}

// attachments returns the networks on which a task needs an endpoint.
func (p *planner) attachments(t *model.Task, spec model.ServiceSpec) ([]model.NetworkAttachment, error) {
	if !p.d.View().NeedsIngressEndpoint(spec) {
		return t.Networks, nil
	}
	ingress, ok := p.d.View().IngressNetwork()
	if !ok {
		return nil, errors.New("there is no ingress network to publish its ports on: make one")
	}
	return append(slices.Clip(t.Networks), model.NetworkAttachment{Network: ingress.ID}), nil
}

// awaitChosen returns the reason why a task cannot have its chosen addresses yet.
func (p *planner) awaitChosen(t model.Task, n model.Network, chosen []netip.Addr) error {
	for _, a := range chosen {
		if sub, _ := n.SubnetOf(a); sub.Adding {
			return model.CausePassing.Errorf("waiting until the nodes have learnt subnet %s", sub.Prefix)
		}
		h, taken := p.d.View().AddressHolder(n.ID, a)
		available := !taken || h.Why == "rest" || h.ID == model.SlotID(t.Service, t.Slot)
		if !available {
			return model.CausePassing.Errorf("waiting for address %s, which %s still has", a, h)
		}
	}
	return nil
}

// held returns the addresses that a slot holds on a network.
func held(slot model.Slot, network model.NetworkID) (addrs []netip.Addr) {
	for _, a := range slot.Addrs {
		if a.Network == network {
			addrs = append(addrs, a.Addr.Addr())
		}
	}
	return addrs
}
