package daemon

import (
	"context"
	"hash/crc32"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Another container engine can have its network namespaces adopted as sandboxes of this node. Each request is stored
// as a claim: one network of one sandbox, identified by the engine (the owner) and its key. See model.Adoption.
//
// The methods of local.State, such as Adopt, only return a new state. Unless that is stored, the call is a dry run.

// namespaceLocks serializes the changes of each adopted namespace, by a hash of its path.
type namespaceLocks [256]sync.Mutex

func (l *namespaceLocks) lock(path string) (unlock func()) {
	mu := &l[uint8(crc32.ChecksumIEEE([]byte(path)))]
	mu.Lock()
	return mu.Unlock
}

func (d *daemon) namespaces() *sandbox.Sandboxes { return agent.Namespaces(d.cfg.RunDir) }

func (s *localServer) AdoptSandbox(ctx context.Context, req *pb.AdoptSandboxRequest) (*pb.AdoptSandboxResponse, error) {
	spec, err := requestedSandbox(req.GetSpec())
	if err != nil {
		return nil, badRequest(err)
	}
	if req.GetCheckOnly() {
		return &pb.AdoptSandboxResponse{}, s.checkAdoption(ctx, spec)
	}
	r := local.AdoptRequest{
		Owner: req.GetOwner(), Key: req.GetKey(), Spec: spec,
		Netns: req.GetNetns(), Interface: req.GetInterface(), PortsHeld: req.GetPortsHeld(),
	}
	if err := r.Validate(); err != nil {
		return nil, refusalToStatus(err)
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := s.removeAbandoned(ctx); err != nil {
		return nil, err
	}
	defer s.d.netnsLocks.lock(r.Netns)()
	id, repeated, err := s.identifySandbox(r)
	if err != nil {
		return nil, err
	}
	if err := s.storeClaim(ctx, id, r); err != nil {
		return nil, err
	}
	resp, err := s.completeAdoption(ctx, id, r)
	if err != nil && !repeated {
		s.undoClaim(ctx, r)
	}
	return resp, err
}

// checkAdoption returns the reason why a namespace could not join the network of spec now, or nil.
func (s *localServer) checkAdoption(ctx context.Context, spec model.SandboxSpec) error {
	r := local.AdoptRequest{Owner: "check", Key: model.NewID(), Netns: "/"} // placeholders that pass Validate
	r.Spec.Networks = spec.Networks
	if err := r.Validate(); err != nil {
		return refusalToStatus(err)
	}
	env, a, err := s.d.localEnv(ctx)
	if err != nil {
		return err
	}
	st, id := s.d.local.Read(), model.TaskID(r.Key)
	if _, err := st.Network(string(spec.Networks[0].Network)); err != nil && s.d.currentMember() != nil {
		if agentStatus := a.Status(); !agentStatus.Live || agentStatus.Manager == "" { // it has no session
			return status.Error(codes.Unavailable, "no manager answers, and the managers give the addresses")
		}
		for _, n := range a.Assigned().Cluster.Attachable {
			n.Spec.Attachable = true // the entries of this list omit the field
			env.Cluster = append(env.Cluster, n)
		}
	}
	_, err = st.Adopt(id, st.Named(id, r), env)
	return refusalToStatus(err)
}

// identifySandbox returns the id of the sandbox for a request, which may be new, and whether the claim exists already.
func (s *localServer) identifySandbox(r local.AdoptRequest) (id model.TaskID, repeated bool, err error) {
	knownID, err := s.d.namespaces().Identify(r.Netns) // "" if the namespace is no sandbox yet
	if err != nil {
		return "", false, badRequest(err)
	}
	id, st := model.TaskID(knownID), s.d.local.Read()
	claimed, _, repeated := st.Claimed(r.Owner, r.Key)
	switch {
	case repeated && claimed.ID != id:
		return "", false, status.Errorf(codes.AlreadyExists, "key %q has another namespace: release it first", r.Key)
	case id == "":
		id = model.TaskID(model.NewID())
	case st.Sandboxes[id].Adoption == nil:
		return "", false, status.Errorf(codes.FailedPrecondition,
			"%q is the namespace of container %s: use `swarmnet network connect`", r.Netns, model.ShortID(id))
	}
	if !repeated && r.Interface != "" {
		if err := sandbox.CheckFree(r.Netns, r.Interface); err != nil {
			return "", false, status.Error(codes.AlreadyExists, err.Error())
		}
	}
	return id, repeated, nil
}

// storeClaim stores a request as a claim. If the network is the cluster's, it first gets the endpoint from the
// managers. The caller has locked the namespace.
func (s *localServer) storeClaim(ctx context.Context, id model.TaskID, r local.AdoptRequest) (err error) {
	env, a, err := s.d.localEnv(ctx)
	if err != nil {
		return err
	}
	// env.Busy is a function that returns who uses a host port. If the engine binds the ports itself (PortsHeld), a
	// bound port is no conflict. Only one that the cluster publishes is.
	if r.PortsHeld {
		env.Busy = a.PortPublishers()
	}
	env.Busy = memoizePortHolders(env.Busy)
	st := s.d.local.Read()
	r = st.Named(id, r) // completes the names; one that another sandbox has becomes an alias
	// Adopt is called three times: twice as a dry run, and then for the store. The first call refuses a bad request
	// before the managers change anything. NotFound passes, because a worker may not know the network yet.
	if _, err := st.Adopt(id, r, env); err != nil && status.Code(refusalToStatus(err)) != codes.NotFound {
		return refusalToStatus(err)
	}
	network, err := s.attachClaim(ctx, a, id, r)
	if network.ID != "" { // the managers have assigned an endpoint, even if err is set
		r.Spec.Networks[0].Network = network.ID
		env.Cluster = append(env.Cluster, network)
		defer func() { // after a failure, release the endpoint if it is new
			if _, had := st.Sandboxes[id].Interfaces[network.ID]; err != nil && !had {
				s.releaseEndpoints(ctx, a, id, network.ID)
			}
		}()
	}
	if err == nil {
		// The second call fills the cache of env.Busy, which the first has not reached if it ended with NotFound. The
		// third must not look up ports: it locks the store, and a lookup may wait for a release that needs the store.
		_, err = s.d.local.Read().Adopt(id, r, env)
	}
	if err == nil {
		_, err = s.updateState(ctx, func(st local.State) (local.State, error) { return st.Adopt(id, r, env) })
	}
	return refusalToStatus(err)
}

// memoizePortHolders returns a function that calls holder once for each port.
func memoizePortHolders(holder func(model.PortSpec) string) func(model.PortSpec) string {
	answers := map[model.PortSpec]string{}
	return func(p model.PortSpec) string {
		if _, known := answers[p]; !known {
			answers[p] = holder(p)
		}
		return answers[p]
	}
}

// attachClaim sends a claim to the managers, if it has anything new for them, and then returns the network from their
// answer. Otherwise it returns the zero Network.
func (s *localServer) attachClaim(ctx context.Context, a *agent.Agent, id model.TaskID,
	r local.AdoptRequest) (model.Network, error) {
	st, att, service := s.d.local.Read(), r.Spec.Networks[0], requestedService(r.Spec)
	hasJoinedService := a.Assigned().Tasks[id].Member != "" // Member is the id of the service
	mustJoinService := service != "" && !hasJoinedService
	// The managers have no part in a network of the node's own, or outside a cluster.
	if _, err := st.Network(string(att.Network)); err == nil || s.d.currentMember() == nil {
		if err == nil && mustJoinService { // the node's own network, on which no service is
			err = notJoinedError(r.Spec)
		}
		return model.Network{}, err // outside a cluster, an unknown network stays an error
	}
	sb, exists := st.Sandboxes[id]
	_, oldClaim, repeated := st.Claimed(r.Owner, r.Key)
	nameChanged := exists && (sb.Spec.Name != r.Spec.Name || sb.Spec.Task.Hostname != r.Spec.Task.Hostname)
	serviceUnchanged := service == "" || (hasJoinedService && service == requestedService(sb.Spec))
	aliasesChanged := func() bool { return !slices.Equal(oldClaim.Spec.Networks[0].Aliases, att.Aliases) }
	attach := a.Attach
	switch {
	case nameChanged, repeated && aliasesChanged():
		attach = a.Rename // replaces the aliases, too
	case repeated && serviceUnchanged: // nothing is new for the managers
		return model.Network{}, nil
	}
	attachment, err := attach(ctx, id, r.Spec.Name, r.Spec.Task.Hostname, att, service)
	if err == nil && mustJoinService && attachment.Endpoint.Service == "" {
		err = notJoinedError(r.Spec)
	}
	return attachment.Network, err
}

// mountAdoptedNetns mounts the namespace of an adopted sandbox under the sandbox's id. The agent then begins to
// configure it.
func (d *daemon) mountAdoptedNetns(id model.TaskID) error {
	sb := d.local.Read().Sandboxes[id]
	if !sb.Unmounted || sb.Removing { // mounted already, or no longer needed
		return nil
	}
	if err := d.namespaces().Adopt(string(id), sb.Adoption.Netns); err != nil {
		return err
	}
	_, err := d.local.Step(func(st local.State) (local.State, error) { return st.Mounted(id), nil })
	return err
}

// completeAdoption mounts the namespace, and returns when the claim's interface and the resolver work.
func (s *localServer) completeAdoption(ctx context.Context, id model.TaskID,
	r local.AdoptRequest) (*pb.AdoptSandboxResponse, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	if err = s.d.mountAdoptedNetns(id); err == nil {
		err = a.WaitHeld(ctx, id) // until a shim has opened the resolver's sockets in the namespace
	}
	if err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	sb, r, ok := s.d.local.Read().Claimed(r.Owner, r.Key)
	if !ok {
		return nil, status.Error(codes.Aborted, "the container was removed meanwhile")
	}
	if err := awaitApplied(ctx, a, id, sb.Meta.UpdatedAt); err != nil {
		return nil, err
	}
	network := r.Spec.Networks[0].Network
	ifc, err := a.WaitInterface(ctx, id, network)
	if err != nil {
		return nil, status.Error(codes.Aborted, err.Error())
	}
	resp := &pb.AdoptSandboxResponse{Mtu: uint32(ifc.MTU)}
	for _, gateway := range ifc.Via {
		resp.Gateways = append(resp.Gateways, gateway.AsSlice())
	}
	resp.Sandbox, err = s.describeSandbox(ctx, string(id))
	for _, ep := range resp.GetSandbox().GetEndpoints() {
		if ep.GetNetwork() == string(network) {
			resp.Endpoint = ep
		}
	}
	return resp, err
}

// checkNotAdopted returns an error if ref is an adopted sandbox, because its engine controls it.
func (s *localServer) checkNotAdopted(ref string) error {
	sb, err := s.d.local.Read().Sandbox(ref)
	if err != nil || sb.Adoption == nil {
		return nil // the command reports an unknown sandbox
	}
	return status.Errorf(codes.FailedPrecondition, "%s is a container of %q: use the commands of that engine",
		sb.Spec.Name, sb.Adoption.Claims[0].Owner)
}
