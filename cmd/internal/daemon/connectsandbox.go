package daemon

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// These name the empty arguments of the agent's Attach and Detach, for the whole package.
const (
	noHostname   = ""
	noService    = "" // the sandbox joins no service
	everySandbox = "" // of this node
	everyNetwork = "" // of the cluster
)

// withoutClusterNetworks returns the spec with only the node's own networks.
func withoutClusterNetworks(st local.State, spec model.SandboxSpec) model.SandboxSpec {
	var localNetworks []model.NetworkAttachment
	for _, att := range spec.Networks {
		if _, err := st.Network(string(att.Network)); err == nil {
			localNetworks = append(localNetworks, att)
		}
	}
	if len(localNetworks) == 0 && len(spec.Networks) > 0 && spec.Mode == model.ModeNetworks {
		spec.Mode = model.ModeNone // do not attach it to the default network
	}
	spec.Networks = localNetworks
	return spec
}

// attachClusterNetworks requests endpoints from the managers for all networks that are not the node's own. It puts
// their ids into spec, and adds them to env, the facts that local.State needs. askedManagers reports whether spec has
// such a network.
//
// A label of the sandbox may name a service for it to join. serviceOK is false only if that has failed, because the
// sandbox is on none of that service's networks. It is true without such a label, and if an endpoint is still to come.
func (s *localServer) attachClusterNetworks(
	ctx context.Context, a *agent.Agent, id model.TaskID, spec *model.SandboxSpec, env *local.Env,
) (askedManagers, serviceOK bool, err error) {
	serviceOK = requestedService(*spec) == ""
	for i, att := range spec.Networks {
		attachment, onCluster, err := s.attachClusterNetwork(ctx, a, id, *spec, att)
		joinsAtStart := onCluster && attachment.Endpoint.ID == "" // it gets its endpoint only when it starts
		askedManagers = askedManagers || onCluster
		serviceOK = serviceOK || joinsAtStart || attachment.Endpoint.Service != ""
		if err != nil {
			return askedManagers, serviceOK, err
		}
		if onCluster {
			spec.Networks[i].Network = attachment.Network.ID
			env.Cluster = append(env.Cluster, attachment.Network)
		}
	}
	return askedManagers, serviceOK, nil
}

// attachClusterNetwork requests an endpoint from the managers if the network is not the node's own, and reports whether
// that is so. The attachment has the network's id. It has no endpoint if that must wait for the sandbox's start: see
// takeOverAddresses.
func (s *localServer) attachClusterNetwork(
	ctx context.Context, a *agent.Agent, id model.TaskID, spec model.SandboxSpec, att model.NetworkAttachment,
) (session.Attachment, bool, error) {
	_, err := s.d.local.Read().Network(string(att.Network))
	var r *local.Refusal
	// Only a network that the node does not have (NotFound) may be the cluster's.
	if !errors.As(err, &r) || r.Kind != local.NotFound { // err is nil for the node's own, and set for a bad reference
		return session.Attachment{}, false, err
	}
	if s.d.currentMember() == nil { // there is no cluster, so NotFound stands
		return session.Attachment{}, false, err
	}
	st, set := s.d.local.Read(), a.Assigned()
	// Another sandbox of this node may have an address that att requests. This one takes it over only when it runs: see
	// fixedaddrs.go.
	if holders := s.addressHolders(set, id, att); len(holders) > 0 {
		if !st.InUse(st.Sandboxes[id]) { // it does not run, so it gets no endpoint yet
			return session.Attachment{Network: set.Networks[holders[0].Network]}, true, nil
		}
		s.d.addrLock.Lock()
		defer s.d.addrLock.Unlock()
		attachment, err := s.takeOverAddresses(ctx, a, id, spec, att)
		return attachment, true, err
	}
	attachment, err := a.Attach(ctx, id, spec.Name, spec.Task.Hostname, att, requestedService(spec))
	return attachment, true, err
}

// releaseEndpoints releases a sandbox's endpoint on a network of the cluster, or on everyNetwork. If no manager
// answers, the agent does so later.
func (s *localServer) releaseEndpoints(ctx context.Context, a *agent.Agent, id model.TaskID, network model.NetworkID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if err := a.Detach(ctx, id, network); err != nil {
		s.d.log.Warn("the managers still hold addresses of a sandbox", "sandbox", model.ShortID(id), "err", err)
	}
}

func (s *localServer) ConnectNetwork(ctx context.Context, req *pb.ConnectNetworkRequest) (*pb.Sandbox, error) {
	if err := s.checkNotAdopted(req.GetSandbox()); err != nil {
		return nil, err
	}
	att, err := wire.NetworkAttachmentFromProto(req.GetAttachment())
	if err != nil {
		return nil, badRequest(err)
	}
	if task, a, err := s.findServiceTask(ctx, req.GetSandbox()); err != nil {
		return nil, err
	} else if a != nil { // it is a task of a service
		return s.connectTask(ctx, a, task, att)
	}
	env, a, err := s.d.localEnv(ctx)
	if err != nil {
		return nil, err
	}
	sb, err := s.d.local.Read().Sandbox(req.GetSandbox())
	if err != nil {
		return nil, refusalToStatus(err)
	}
	attachment, onCluster, err := s.attachClusterNetwork(ctx, a, sb.ID, sb.Spec, att)
	if err != nil {
		return nil, refusalToStatus(err)
	}
	if onCluster {
		att.Network = attachment.Network.ID
		env.Cluster = append(env.Cluster, attachment.Network)
	}
	// If Connect fails, it returns the sandbox with its old interfaces, or an empty one if that has been removed. So
	// save the id: an empty one would release the endpoints of all the node's sandboxes.
	id := sb.ID
	_, err = s.updateState(ctx, func(st local.State) (next local.State, err error) {
		next, sb, err = st.Connect(string(id), att, env)
		return next, err
	})
	if err != nil {
		if _, had := sb.Interfaces[att.Network]; onCluster && !had { // an endpoint from before must stay
			s.releaseEndpoints(ctx, a, id, attachment.Network.ID)
		}
		return nil, refusalToStatus(err)
	}
	if err := awaitApplied(ctx, a, sb.ID, env.Now); err != nil {
		if refused, ok := errors.AsType[*driver.Refusal](err); ok {
			return nil, s.undoConnect(context.WithoutCancel(ctx), a, sb, string(att.Network), refused)
		}
		return nil, err
	}
	return s.describeSandbox(ctx, string(sb.ID))
}

// undoConnect detaches a sandbox from a network after the network's driver has refused it. It returns the driver's
// error.
func (s *localServer) undoConnect(
	ctx context.Context, a *agent.Agent, sb local.Sandbox, network string, refused error,
) error {
	env, _, err := s.d.localEnv(ctx)
	if err == nil {
		_, err = s.updateState(ctx, func(st local.State) (next local.State, err error) {
			next, _, err = st.Disconnect(string(sb.ID), network, env)
			return next, err
		})
	}
	if err == nil {
		err = awaitApplied(ctx, a, sb.ID, env.Now)
	}
	if err != nil {
		s.d.log.Warn("cannot disconnect a sandbox from a network that refused it", "sandbox", sb.Spec.Name, "err", err)
	}
	return status.Error(codes.FailedPrecondition, refused.Error())
}

// applyTimeout limits how long a command waits for a change of networks. The change continues in the background.
const applyTimeout = 20 * time.Second

// awaitApplied waits until the agent has applied the change that a sandbox got at the time since.
func awaitApplied(ctx context.Context, a *agent.Agent, id model.TaskID, since time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	err := a.WaitApplied(ctx, id, since)
	if refused, ok := errors.AsType[*driver.Refusal](err); ok {
		return refused
	}
	if err != nil {
		return status.Errorf(codes.DeadlineExceeded,
			"the change was saved, but not applied within %s: see the daemon's log", applyTimeout)
	}
	return nil
}

func (s *localServer) DisconnectNetwork(ctx context.Context, req *pb.DisconnectNetworkRequest) (*pb.Sandbox, error) {
	if err := s.checkNotAdopted(req.GetSandbox()); err != nil {
		return nil, err
	}
	if task, a, err := s.findServiceTask(ctx, req.GetSandbox()); err != nil {
		return nil, err
	} else if a != nil { // it is a task of a service
		return s.disconnectTask(ctx, a, task, req.GetNetwork())
	}
	env, a, err := s.d.localEnv(ctx)
	if err != nil {
		return nil, err
	}
	// A network of the cluster may be that of the sandbox's service. Stop new connections to the sandbox before it
	// leaves.
	if _, err := s.d.local.Read().Network(req.GetNetwork()); err != nil { // it is none of the node's own
		s.drainSandbox(ctx, req.GetSandbox())
	}
	var before, sb local.Sandbox
	_, err = s.updateState(ctx, func(st local.State) (next local.State, err error) {
		before, _ = st.Sandbox(req.GetSandbox())
		disconnect := st.Disconnect
		if req.GetForce() {
			disconnect = st.ForceDisconnect
		}
		next, sb, err = disconnect(req.GetSandbox(), req.GetNetwork(), env)
		return next, err
	})
	if err != nil {
		return nil, refusalToStatus(err)
	}
	if err := awaitApplied(ctx, a, sb.ID, env.Now); err != nil {
		return nil, err
	}
	for id := range before.Interfaces {
		_, isLocal := s.d.local.Read().Networks[id]
		if _, stillConnected := sb.Interfaces[id]; !isLocal && !stillConnected {
			s.releaseEndpoints(ctx, a, sb.ID, id)
		}
	}
	return s.describeSandbox(ctx, string(sb.ID))
}
