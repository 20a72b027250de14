package daemon

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/client/plugins/docker"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// The daemon is a network driver for the host's Docker engine. It adopts the network namespace of each container as a
// sandbox, and stores each of Docker's endpoints as a claim of that sandbox: see adopt.go.
//
// For an endpoint, the engine calls Reserve, Join and Describe at the container's start, and Leave and Release at its
// end. From Join to Describe, and again after Leave, the claim is Moving. The engine then moves the interface into the
// container or out of it, so the agent leaves it alone. Meanwhile the sandbox is not ready, and it accepts no client if
// it might still join a service with a network policy.
//
// A sandbox is Unmounted until the daemon has bind-mounted the container's namespace under the sandbox's id. Only then
// does the agent configure it.

const (
	// dockerOwner owns the claims of Docker's containers. Their keys are the ids of Docker's endpoints.
	dockerOwner = "docker"
	// dockerStartTimeout is the time that the engine has for making the namespace of a container that has joined.
	dockerStartTimeout = 10 * time.Minute
)

// runDocker serves the host's Docker engine until ctx ends.
func (d *daemon) runDocker(ctx context.Context) error {
	if d.cfg.DockerSocket == dockerOff {
		return nil
	}
	n := &dockerNode{localServer: &localServer{d: d}, ctx: ctx}
	defer n.mounts.Wait()
	err := docker.Run(ctx, docker.Config{
		Socket: d.cfg.DockerSocket, PluginDir: docker.PluginDir, Node: n, Changed: d.assignmentsChanged, Logger: d.log,
		OwnSocket: d.cfg.ownDockerSocket(), // where this daemon itself serves Docker's API
	})
	if err != nil {
		d.log.Error("Docker's containers cannot use the cluster's networks", "err", err)
	}
	return nil
}

// notifyAssignmentsChanged tells Docker's driver that the cluster's networks may have changed.
func (d *daemon) notifyAssignmentsChanged() { wake.Up(d.assignmentsChanged) }

// dockerNode implements docker.Node by adopting the namespaces of Docker's containers as sandboxes.
type dockerNode struct {
	*localServer
	ctx    context.Context // ends with the daemon
	mounts sync.WaitGroup  // the goroutines of mountWhenCreated
	// leavingKeys has the keys between Leave and Release, because a late Describe must not undo Leave.
	leavingKeys sync.Map
}

// Networks returns the cluster's attachable networks, and whether that list is known. Outside a cluster, it is known to
// be empty. Inside, it is known once assignments have arrived.
func (n *dockerNode) Networks() ([]model.Network, bool) {
	m := n.d.currentMember()
	if m == nil {
		return nil, true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.assignments.Cluster.Attachable, m.assignments.Cluster.FeatureLevel != 0
}

// Reserve holds addresses before the engine names their container. It requests an endpoint for a new sandbox id,
// without creating the sandbox. If no Join follows, the agent releases the endpoint as an orphan.
func (n *dockerNode) Reserve(ctx context.Context, att model.NetworkAttachment) (model.Endpoint, error) {
	if n.d.currentMember() == nil {
		return model.Endpoint{}, errors.New("this node is in no cluster")
	}
	a, err := n.d.awaitAgent(ctx)
	if err != nil {
		return model.Endpoint{}, err
	}
	id := model.TaskID(model.NewID())
	for { // after a boot, the engine may start containers before the managers have a leader
		got, err := a.Attach(ctx, id, model.ShortID(id), noHostname, att, noService)
		if status.Code(err) != codes.Unavailable {
			return got.Endpoint, err
		}
		if !wake.Sleep(ctx, 500*time.Millisecond) {
			return got.Endpoint, err
		}
	}
}

func (n *dockerNode) Unreserve(ctx context.Context, ep model.Endpoint) {
	if a, err := n.d.awaitAgent(ctx); err == nil {
		n.releaseEndpoints(ctx, a, ep.Task, ep.Network)
	}
}

// dockerLinkName returns the name of an endpoint's interface while it is on the host. It begins with veth, so that
// NetworkManager and others leave the interface alone.
func dockerLinkName(key string) string { return "veth" + model.DeriveID("docker", key)[:11] }

// Join stores the claim for an endpoint. It creates the interface on the host, from where the engine moves it into the
// container.
func (n *dockerNode) Join(ctx context.Context, j docker.Join) (link string, gateways []netip.Addr, err error) {
	r := local.AdoptRequest{Owner: dockerOwner, Key: j.Key, Netns: j.Netns, Moving: true, Resolver: true}
	r.Spec.Networks = []model.NetworkAttachment{j.Attachment}
	if err := r.Validate(); err != nil {
		return "", nil, err
	}
	a, err := n.d.awaitAgent(ctx)
	if err != nil {
		return "", nil, err
	}
	defer n.d.netnsLocks.lock(j.Netns)()
	id := n.sandboxFor(ctx, j)
	if err := n.storeClaim(ctx, id, r); err != nil {
		return "", nil, err
	}
	link = dockerLinkName(j.Key)
	i, err := a.WaitInterface(ctx, id, j.Attachment.Network)
	if err == nil {
		err = n.d.namespaces().HandOver(ctx, string(id), sandbox.Interface{
			Name: link, MAC: i.MAC, MTU: i.MTU, VNI: i.VNI, Isolated: i.Isolated,
			// A sandbox that accepts only some clients gets its filter when its namespace is mounted. Until then, the
			// interface must get no packets.
			Closed: a.Filters(id) && n.d.local.Read().Sandboxes[id].Unmounted,
		})
	}
	isNetnsMissing := err == nil && n.d.namespaces().Abandoned(string(id), j.Netns)
	switch {
	case err != nil: // undone below
	case isNetnsMissing: // older engines make it after this call
		n.mounts.Go(func() { n.mountWhenCreated(id, r) })
	default:
		_, err = n.completeAdoption(ctx, id, r)
	}
	if err != nil {
		n.undoClaim(ctx, r)
	}
	return link, i.Via, err
}

// sandboxFor returns the id of a container's sandbox. A new sandbox takes over a matching reservation. Otherwise the
// reservations are released. No other container takes their addresses meanwhile: for the reuse delay, only a request
// that names an address gets it.
func (n *dockerNode) sandboxFor(ctx context.Context, j docker.Join) (id model.TaskID) {
	for _, sb := range n.d.local.Read().Sandboxes {
		if sb.Adoption != nil && sb.Adoption.Netns == j.Netns && !sb.Removing {
			id = sb.ID
		}
	}
	if id == "" && len(j.Reserved) == 1 && j.Reserved[0].MAC == j.Attachment.MAC {
		return j.Reserved[0].Task
	}
	for _, ep := range j.Reserved {
		n.Unreserve(ctx, ep)
	}
	if id == "" {
		id = model.TaskID(model.NewID())
	}
	return id
}

// mountWhenCreated mounts a container's namespace as soon as the engine has made it.
func (n *dockerNode) mountWhenCreated(id model.TaskID, r local.AdoptRequest) {
	ctx, cancel := context.WithTimeout(n.ctx, dockerStartTimeout)
	defer cancel()
	// If the container's start fails, its sandbox is removed. This goroutine then cancels the wait below.
	n.mounts.Go(func() {
		defer cancel()
		_ = n.awaitSandbox(ctx, id, func(sb local.Sandbox) bool { return sb.Removing })
	})
	if errors.Is(sandbox.AwaitNamespace(ctx, r.Netns), context.Canceled) {
		return // the sandbox is being removed, or the daemon stops
	}
	// A timeout gets here, too. The mount then fails, which undoes the claim.
	defer n.d.netnsLocks.lock(r.Netns)()
	if err := n.d.mountAdoptedNetns(id); err != nil {
		n.d.log.Warn("a container of Docker gets no network", "sandbox", model.ShortID(id), "err", err)
		n.undoClaim(n.ctx, r)
	}
}

// updateClaim repeats the claim of an endpoint with other settings.
func (n *dockerNode) updateClaim(ctx context.Context, key string, edit func(*local.AdoptRequest)) error {
	return n.withClaim(dockerOwner, key, func(sb local.Sandbox, r local.AdoptRequest) error {
		edit(&r)
		if err := r.Validate(); err != nil {
			return err
		}
		defer n.awaitPortsFree(ctx, sb) // waits only if the edit has withdrawn the sandbox's ports
		return n.storeClaim(ctx, sb.ID, r)
	})
}

// Publish publishes a container's ports. Normally the node also binds them, for both address families.
//
// The exception is a container that is also on one of Docker's own networks, and has its IPv4 or IPv6 default route
// there. From version 28 on, Docker binds the ports of such a container itself, and fails if they are taken. The claim
// then has PortsHeld, and the node binds none until the ports are withdrawn.
func (n *dockerNode) Publish(ctx context.Context, key string, ports []model.PortSpec) error {
	_, claim, _ := n.d.local.Read().Claimed(dockerOwner, key)
	dockerBindsPorts := len(ports) > 0 && (claim.PortsHeld || sandbox.HasOtherGateway(claim.Netns))
	if slices.Equal(claim.Spec.Ports, ports) && claim.PortsHeld == dockerBindsPorts {
		return nil
	}
	// Withdraw the old ports first, because the node unbinds only ports that it no longer publishes.
	if dockerBindsPorts && len(claim.Spec.Ports) > 0 {
		if err := n.Publish(ctx, key, nil); err != nil {
			return err
		}
	}
	return n.updateClaim(ctx, key, func(r *local.AdoptRequest) { r.Spec.Ports, r.PortsHeld = ports, dockerBindsPorts })
}

// Describe passes a container's names and labels to its sandbox, in three steps. The last one marks the sandbox as
// started, which lets it become ready. It must follow the join of a service, because a member is only ready once it
// listens on that service's ports.
func (n *dockerNode) Describe(ctx context.Context, c docker.Container) (err error) {
	// Set the names without the service's label, so that they are kept even if that label is wrong.
	labels := maps.Clone(c.Labels)
	delete(labels, agent.LabelService)
	for key, aliases := range c.Aliases { // it has an entry for each of the container's endpoints
		err = errors.Join(err, n.updateClaim(ctx, key, func(r *local.AdoptRequest) {
			r.Spec.Name, r.Spec.Task.Hostname, r.Spec.Task.Labels = c.Name, c.Hostname, labels
			r.Spec.Networks[0].Aliases = aliases
		}))
	}
	// Join the service that the label names.
	if c.Labels[agent.LabelService] != "" {
		var joinErr error
		for key := range c.Aliases { // one of its networks must be the service's
			joinErr = n.updateClaim(ctx, key, func(r *local.AdoptRequest) { r.Spec.Task.Labels = c.Labels })
			if joinErr == nil {
				break
			}
		}
		err = errors.Join(err, joinErr)
		if code := status.Code(joinErr); code == codes.Unavailable || code == codes.DeadlineExceeded {
			return err // it stays Moving, because the service may have a network policy
		}
	}
	// Mark the sandbox as started: its claims are no longer Moving, unless Leave has been called.
	for key := range c.Aliases {
		err = errors.Join(err, n.updateClaim(ctx, key, func(r *local.AdoptRequest) {
			_, isLeaving := n.leavingKeys.Load(key)
			r.Moving = isLeaving
		}))
	}
	return err
}

func (n *dockerNode) Drain(ctx context.Context, key string) {
	if sb, r, ok := n.d.local.Read().Claimed(dockerOwner, key); ok {
		n.drainClaim(ctx, sb, r)
	}
}

// Leave drains an endpoint, and returns once the agent no longer changes its interface.
func (n *dockerNode) Leave(ctx context.Context, key string) error {
	n.leavingKeys.Store(key, true)
	n.Drain(ctx, key)
	if err := n.updateClaim(ctx, key, func(r *local.AdoptRequest) { r.Moving = true }); err != nil {
		return err
	}
	a, err := n.d.awaitAgent(ctx)
	sb, _, ok := n.d.local.Read().Claimed(dockerOwner, key)
	if err != nil || !ok || sb.Unmounted { // the agent does not touch an Unmounted sandbox anyway
		return err
	}
	return awaitApplied(ctx, a, sb.ID, sb.Meta.UpdatedAt)
}

// Release removes the claim of an endpoint, and deletes its interface if that is back on the host.
func (n *dockerNode) Release(ctx context.Context, key string) error {
	defer n.leavingKeys.Delete(key)
	err := n.withClaim(dockerOwner, key, func(sb local.Sandbox, r local.AdoptRequest) error {
		return n.releaseClaim(ctx, sb, r)
	})
	return errors.Join(err, n.d.namespaces().TakeBack(dockerLinkName(key)))
}

// Endpoints returns the keys of all of Docker's endpoints. A value is true between Describe and Leave.
func (n *dockerNode) Endpoints() map[string]bool {
	out := map[string]bool{}
	for _, sb := range n.d.local.Read().Sandboxes {
		if sb.Adoption == nil || sb.Removing {
			continue
		}
		for _, c := range sb.Adoption.Claims {
			if c.Owner == dockerOwner {
				out[c.Key] = !c.Moving
			}
		}
	}
	return out
}
