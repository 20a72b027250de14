package daemon

import (
	"context"
	"errors"
	"time"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// An adopted sandbox is the network namespace of another engine's container: see adopt.go. A claim is that engine's
// request for one network, so it has exactly one entry in Spec.Networks. Owner names the engine, and Key the claim
// within it. A sandbox is Unmounted until the daemon has mounted its namespace, and only then does the agent configure
// it.

// engineDrainTimeout limits the wait for other nodes to drain a sandbox, because a container engine is waiting for the
// daemon meanwhile.
const engineDrainTimeout = 2 * time.Second

func (s *localServer) ReleaseSandbox(ctx context.Context,
	req *pb.ReleaseSandboxRequest) (*pb.ReleaseSandboxResponse, error) {
	if req.GetOwner() == "" || req.GetKey() == "" {
		return nil, badRequest(errors.New("a release needs the owner and the key of the adoption"))
	}
	err := s.withClaim(req.GetOwner(), req.GetKey(), func(sb local.Sandbox, r local.AdoptRequest) error {
		s.drainClaim(ctx, sb, r)
		return s.releaseClaim(ctx, sb, r)
	})
	return &pb.ReleaseSandboxResponse{}, err
}

// withClaim calls f with a claim's namespace locked. If there is no such claim, it does nothing.
func (s *localServer) withClaim(owner, key string, f func(local.Sandbox, local.AdoptRequest) error) error {
	_, r, ok := s.d.local.Read().Claimed(owner, key)
	if !ok {
		return nil
	}
	defer s.d.netnsLocks.lock(r.Netns)()
	// Read the claim again, because it may have changed during the wait for the lock.
	sb, r, ok := s.d.local.Read().Claimed(owner, key)
	if !ok {
		return nil
	}
	return f(sb, r)
}

// drainClaim drains a sandbox if the claim's endpoint belongs to a service.
func (s *localServer) drainClaim(ctx context.Context, sb local.Sandbox, r local.AdoptRequest) {
	ctx, cancel := context.WithTimeout(ctx, engineDrainTimeout)
	defer cancel()
	a, err := s.d.awaitAgent(ctx)
	if err != nil || sb.Draining {
		return
	}
	set := a.Assigned()
	// Member is the id of the service that the sandbox has joined, if any. On reports whether that is on the network.
	if set.Services[set.Tasks[sb.ID].Member].On(r.Spec.Networks[0].Network) {
		a.Drain(ctx, sb.ID)
	}
}

// releaseClaim removes a claim, and returns when its interface is gone. The caller has locked the namespace.
func (s *localServer) releaseClaim(ctx context.Context, sb local.Sandbox, r local.AdoptRequest) error {
	env, a, err := s.d.localEnv(ctx)
	if err != nil {
		return err
	}
	st, err := s.updateState(ctx, func(st local.State) (local.State, error) { return st.Release(r.Owner, r.Key, env) })
	if err != nil {
		return refusalToStatus(err)
	}
	defer s.awaitPortsFree(ctx, sb)
	if st.Sandboxes[sb.ID].Removing { // that was its last claim
		return s.awaitRemoved(ctx, sb.ID)
	}
	if !sb.Unmounted { // otherwise the agent has not configured the namespace
		err = awaitApplied(ctx, a, sb.ID, env.Now)
	}
	network := r.Spec.Networks[0].Network
	if _, isLocal := st.Networks[network]; !isLocal {
		s.releaseEndpoints(ctx, a, sb.ID, network)
	}
	return err
}

// awaitRemoved waits until the agent has removed a sandbox. The agent also asks the managers to free the addresses. An
// engine must be able to stop containers while no manager answers, so the wait is short, and the removal continues
// afterwards.
func (s *localServer) awaitRemoved(ctx context.Context, id model.TaskID) error {
	short, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_ = s.awaitSandboxGone(short, id)
	return ctx.Err()
}

// undoClaim releases a new claim that could not be applied. The caller has locked the namespace.
func (s *localServer) undoClaim(ctx context.Context, r local.AdoptRequest) {
	sb, r, ok := s.d.local.Read().Claimed(r.Owner, r.Key)
	if !ok {
		return
	}
	if err := s.releaseClaim(context.WithoutCancel(ctx), sb, r); err != nil {
		s.d.log.Warn("a failed adoption has left an endpoint", "sandbox", sb.Spec.Name, "err", err)
	}
}

// removeAbandoned removes the sandboxes of namespaces that have ended without a release. Their successors may need
// their names, addresses and ports.
func (s *localServer) removeAbandoned(ctx context.Context) error {
	for id, sb := range s.d.local.Read().Sandboxes {
		// While a sandbox is Unmounted, its engine may not have made the namespace yet.
		isAdoptedAndMounted := sb.Adoption != nil && !sb.Unmounted
		if !isAdoptedAndMounted || sb.Removing || !s.d.namespaces().Abandoned(string(id), sb.Adoption.Netns) {
			continue
		}
		if err := errors.Join(s.d.startRemoval(id), s.awaitRemoved(ctx, id)); err != nil {
			return err
		}
	}
	return nil
}

func (d *daemon) startRemoval(id model.TaskID) error {
	_, err := d.local.Step(func(st local.State) (_ local.State, err error) {
		if _, there := st.Sandboxes[id]; there {
			const force = true
			st, _, err = st.RemoveSandbox(string(id), force)
		}
		return st, err
	})
	return err
}

// resumeAdopted runs at the daemon's start. It removes the adopted sandboxes that have ended meanwhile or belong to an
// earlier boot, and completes interrupted adoptions.
func (d *daemon) resumeAdopted() error {
	for id, sb := range d.local.Read().Sandboxes {
		if sb.Adoption == nil {
			continue
		}
		mounted, _ := d.namespaces().There(string(id))
		// Recorded looks for the sandbox's files in the run directory, which a boot empties.
		sameBoot := mounted || agent.Recorded(d.cfg.RunDir, id)
		// Moving means that the engine has yet to move an interface into the namespace. Only Docker works that way.
		dockerIsStartingIt := sb.Unmounted && sb.Adoption.Moving()
		// After a boot, a path like /proc/PID/ns/net may lead to another namespace. Docker's paths are never reused.
		pathIsTrusted := sameBoot || dockerIsStartingIt
		// Keep the sandbox if its namespace still exists, and is mounted or can be mounted now.
		if pathIsTrusted && !d.namespaces().Abandoned(string(id), sb.Adoption.Netns) && d.mountAdoptedNetns(id) == nil {
			continue
		}
		if err := d.startRemoval(id); err != nil {
			return err
		}
	}
	return nil
}
