package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// connectTask attaches a single task of a service to a network that the service is not on. On that network only the
// task's own names resolve to it, because the service has no virtual IP there. The default route of the task does not
// change. A replacement of the task is not attached to the network.
func (c CreateAttachment) connectTask(x *tx, t model.Task, n model.Network) *Rejection {
	switch {
	case t.Node != c.Node:
		return reject(FailedPrecondition, "task %s is on another node", t.Name())
	case t.Status.State != model.TaskRunning || t.Desired != model.DesireRunning:
		return reject(FailedPrecondition, "task %s does not run, or is being stopped: connect one that runs", t.Name())
	case model.OnHost(t.Networks):
		return reject(FailedPrecondition, "task %s is on the host's network stack: it cannot be connected", t.Name())
	case t.Spec.NetworkMode != "":
		return reject(FailedPrecondition, "task %s is on network %s: it cannot be connected",
			t.Name(), t.Spec.NetworkMode)
	case c.Service != "":
		return reject(InvalidArgument, "task %s is of service %s: it cannot join another", t.Name(), t.ServiceName)
	case c.Attachment.GatewayPriority != 0:
		return reject(InvalidArgument, "task %s is of a service, whose networks decide where its default route goes: leave the gateway's priority out", t.Name())
	}
	for _, e := range x.s.endpointsOf(t.ID) {
		switch {
		case e.Network != n.ID: // an endpoint on another network
		case e.Service != "": // the task's service is on the network
			return reject(AlreadyExists, "task %s is on network %s already", t.Name(), n.Spec.Name)
		default:
			return c.acceptRepeated(x, t, n, e)
		}
	}
	e, r := c.newEndpoint(x, t, n)
	if r != nil {
		return r
	}
	t.Connected = append(slices.Clip(t.Connected), c.Attachment)
	put(x, t)
	put(x, e)
	x.result.ID = string(e.ID)
	return nil
}

// disconnectTask undoes connectTask for one network.
func (x *tx) disconnectTask(t model.Task, network model.NetworkID) *Rejection {
	remaining := slices.DeleteFunc(slices.Clone(t.Connected), func(a model.NetworkAttachment) bool {
		return a.Network == network
	})
	if len(remaining) == len(t.Connected) {
		return reject(FailedPrecondition, "task %s is on its networks by its service: take the service off, scale it or remove it", t.Name())
	}
	for _, e := range x.s.endpointsOf(t.ID) {
		if e.Network == network {
			remove[model.Endpoint](x, e.ID)
		}
	}
	t.Connected = remaining
	if len(remaining) == 0 {
		t.Connected = nil
	}
	put(x, t)
	return nil
}
