package daemon

import (
	"context"
	"net/netip"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/model"
)

// The managers give an address of a cluster network to one endpoint at a time. If several sandboxes of this node ask
// for it, the one that starts takes it from a stopped one, and the others have no endpoint meanwhile. Addresses never
// pass between nodes in this way, because a node may start its sandboxes without the managers.

// addressHolders returns the endpoints of this node's other sandboxes that have an IP or MAC address which att
// requests.
func (s *localServer) addressHolders(set model.AssignmentSet, id model.TaskID, att model.NetworkAttachment,
) (out []model.Endpoint) {
	localSandboxes := s.d.local.Read().Sandboxes
	isRequested := func(p netip.Prefix) bool { return slices.Contains(att.Addrs, p.Addr()) }
	for _, ep := range set.Endpoints {
		if _, here := localSandboxes[ep.Task]; !here || ep.Task == id {
			continue
		}
		onNetwork := ep.Network == att.Network || set.Networks[ep.Network].Spec.Name == string(att.Network)
		clashes := ep.MAC == att.MAC || slices.ContainsFunc(ep.Addrs, isRequested)
		if onNetwork && clashes {
			out = append(out, ep.Endpoint)
		}
	}
	return out
}

// takeOverAddresses releases the endpoints of stopped sandboxes that have the addresses of att, and then requests an
// endpoint for the sandbox id. The caller holds addrLock.
func (s *localServer) takeOverAddresses(ctx context.Context, a *agent.Agent, id model.TaskID, spec model.SandboxSpec,
	att model.NetworkAttachment) (session.Attachment, error) {
	st := s.d.local.Read()
	holders := s.addressHolders(a.Assigned(), id, att)
	if slices.ContainsFunc(holders, func(ep model.Endpoint) bool { return st.InUse(st.Sandboxes[ep.Task]) }) {
		holders = nil // release none; the managers then refuse the request below
	}
	for _, ep := range holders {
		if err := a.Detach(ctx, ep.Task, ep.Network); err != nil {
			return session.Attachment{}, err
		}
	}
	return a.Attach(ctx, id, spec.Name, spec.Task.Hostname, att, requestedService(spec))
}

// startWithEndpoints requests the endpoints that a sandbox lacks on the cluster's networks, and then calls start.
func (s *localServer) startWithEndpoints(ctx context.Context, a *agent.Agent, sb model.Sandbox,
	start func() error) error {
	attachments := s.clusterAttachments(sb)
	if len(attachments) == 0 {
		return start()
	}
	s.d.addrLock.Lock()
	defer s.d.addrLock.Unlock()
	for _, att := range attachments {
		if !a.LacksEndpoint(sb.ID, att.Network) {
			continue
		}
		_, err := s.takeOverAddresses(ctx, a, sb.ID, sb.Spec, att)
		if status.Code(err) == codes.Unavailable {
			break // start without a manager; the agent requests the endpoints later
		}
		if err != nil {
			return err
		}
	}
	return start()
}

// clusterAttachments returns the attachments of a sandbox to networks of the cluster.
func (s *localServer) clusterAttachments(sb model.Sandbox) []model.NetworkAttachment {
	if s.d.currentMember() == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(sb.Spec.Networks), func(att model.NetworkAttachment) bool {
		_, isLocal := s.d.local.Read().Networks[att.Network]
		return isLocal
	})
}
