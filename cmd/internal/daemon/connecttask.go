package daemon

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// connectTask connects a running task of a service to an attachable network of the cluster.
func (s *localServer) connectTask(ctx context.Context, a *agent.Agent, task model.Sandbox,
	att model.NetworkAttachment) (*pb.Sandbox, error) {
	if n, err := s.d.local.Read().Network(string(att.Network)); err == nil {
		return nil, status.Errorf(codes.FailedPrecondition, "%s is a task of service %s, and network %s is this node's own: tasks can be on networks of the cluster",
			task.Spec.Name, serviceOfTask(task), n.Spec.Name)
	}
	set := a.Assigned()
	if err := att.Validate(); err != nil {
		return nil, badRequest(err)
	}
	for _, ep := range task.Endpoints {
		if n := set.Networks[ep.Network]; string(n.ID) == string(att.Network) || n.Spec.Name == string(att.Network) {
			return nil, status.Errorf(codes.AlreadyExists, "%s is on network %s already", task.Spec.Name, n.Spec.Name)
		}
	}
	got, err := a.Attach(ctx, task.ID, serviceOfTask(task), noHostname, att, noService)
	if err != nil {
		return nil, refusalToStatus(err)
	}
	const connected = true
	return s.awaitTaskInterface(ctx, a, task, got.Network.ID, connected)
}

// disconnectTask disconnects a task from a network to which connectTask has connected it.
func (s *localServer) disconnectTask(ctx context.Context, a *agent.Agent, task model.Sandbox,
	network string) (*pb.Sandbox, error) {
	set := a.Assigned()
	i := slices.IndexFunc(task.Endpoints, func(ep model.Endpoint) bool {
		return string(ep.Network) == network || set.Networks[ep.Network].Spec.Name == network
	})
	localNetwork, err := s.d.local.Read().Network(network)
	onLocalNetwork := err == nil && slices.ContainsFunc(task.Endpoints,
		func(ep model.Endpoint) bool { return ep.Network == localNetwork.ID })
	switch {
	case onLocalNetwork:
		return nil, status.Errorf(codes.FailedPrecondition, "%s has its way out by network %s, since its service has none of its own: give it one with `swarmnet service update --network-add NETWORK %s`",
			task.Spec.Name, localNetwork.Spec.Name, serviceOfTask(task))
	case i < 0:
		return nil, status.Errorf(codes.NotFound, "%s is not on network %s: `swarmnet inspect %s` shows where it is", task.Spec.Name, network, task.Spec.Name)
	case task.Endpoints[i].Service != "":
		return nil, status.Errorf(codes.FailedPrecondition, "%s is on network %s by its service: take all its tasks off, with `swarmnet service update --network-rm %s %s`",
			task.Spec.Name, network, network, serviceOfTask(task))
	}
	id := task.Endpoints[i].Network
	if err := a.Detach(ctx, task.ID, id); err != nil {
		return nil, refusalToStatus(err)
	}
	const connected = false
	return s.awaitTaskInterface(ctx, a, task, id, connected)
}

// awaitTaskInterface waits until a task's interface on a network has been added or removed.
func (s *localServer) awaitTaskInterface(ctx context.Context, a *agent.Agent, task model.Sandbox,
	network model.NetworkID, connected bool) (*pb.Sandbox, error) {
	waitCtx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := a.WaitConnected(waitCtx, task.ID, network, connected); err != nil {
		return nil, status.Error(codes.DeadlineExceeded, fmt.Sprintf("the change was saved, but not applied within %s: see the daemon's log", applyTimeout))
	}
	return s.describeSandbox(ctx, string(task.ID))
}
