package daemon

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/driver"
	"github.com/swarmnet/swarmnet/internal/spec/containerid"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (s *localServer) CreateSandbox(ctx context.Context, req *pb.CreateSandboxRequest) (*pb.Sandbox, error) {
	spec, err := wire.SandboxSpecFromProto(req.GetSpec())
	if err != nil {
		return nil, badRequest(err)
	}
	if err := limits.Sandbox(spec).Check(); err != nil {
		return nil, badRequest(err)
	}
	if err := process.CheckSignal(spec.Task.StopSignal); err != nil {
		return nil, badRequest(err)
	}
	env, a, err := s.usableEnv(ctx)
	if err != nil {
		return nil, err
	}
	id := containerid.New()
	if spec.Name == "" {
		spec.Name = s.d.local.Read().ChooseName(id)
	}
	spec.Task.Mounts = s.d.containers.NameVolumes(ctx, id, spec.Task)
	if st := s.d.local.Read(); s.d.current() != nil { // before any request to the managers
		if _, _, err := st.CreateSandbox(id, withoutForeign(st, spec), env); err != nil {
			return nil, refusal(err)
		}
	}
	attached, joined, err := s.attachAll(ctx, a, id, &spec, &env)
	if err == nil && !joined {
		err = notJoined(spec)
	}
	if err == nil {
		_, err = s.step(ctx, func(st local.State) (next local.State, err error) {
			next, _, err = st.CreateSandbox(id, spec, env)
			return next, err
		})
	}
	if err != nil {
		if attached {
			s.detach(ctx, a, id, "")
		}
		return nil, refusal(err)
	}
	err = imageError(s.d.containers.CreateAnonymous(id, spec.Task.Mounts))
	if err == nil && req.GetStart() {
		err = s.start(ctx, string(id))
	}
	if err != nil {
		if undo := s.removeNow(context.WithoutCancel(ctx), a, string(id), true); undo != nil {
			s.d.log.Warn("a sandbox that did not start is still there", "sandbox", spec.Name, "err", undo)
		}
		return nil, err
	}
	return s.get(ctx, string(id))
}

// usableEnv is daemon.env for a request that would wait for ever while the agent plans nothing.
func (s *localServer) usableEnv(ctx context.Context) (local.Env, *agent.Agent, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return local.Env{}, nil, err
	}
	if err := a.AwaitUsable(ctx); err != nil {
		return local.Env{}, nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	return s.d.env(ctx)
}

// withoutForeign returns the spec with only the node's own networks.
func withoutForeign(st local.State, spec swarmnet.SandboxSpec) swarmnet.SandboxSpec {
	var own []swarmnet.NetworkAttachment
	for _, att := range spec.Networks {
		if _, err := st.Network(string(att.Network)); err == nil {
			own = append(own, att)
		}
	}
	if len(own) == 0 && len(spec.Networks) > 0 && spec.Mode == swarmnet.ModeNetworks {
		spec.Mode = swarmnet.ModeNone // do not attach it to the default network
	}
	spec.Networks = own
	return spec
}

// attachAll requests endpoints from the managers for all networks that are not the node's own. asked reports whether
// there are any. joined reports whether the sandbox has joined the service in its label; it is true without a label.
func (s *localServer) attachAll(ctx context.Context, a *agent.Agent, id swarmnet.TaskID, spec *swarmnet.SandboxSpec, env *local.Env) (asked, joined bool, err error) {
	joined = requestedService(*spec) == ""
	for i, att := range spec.Networks {
		got, foreign, err := s.attach(ctx, a, id, *spec, att)
		joinsAtStart := foreign && got.Endpoint.ID == ""
		asked, joined = asked || foreign, joined || joinsAtStart || got.Endpoint.Service != ""
		if err != nil {
			return asked, joined, err
		}
		if foreign {
			spec.Networks[i].Network = got.Network.ID
			env.Cluster = append(env.Cluster, got.Network)
		}
	}
	return asked, joined, nil
}

// attach requests an endpoint from the managers if the network is not the node's own. The result has the network's id.
// It has no endpoint if that must wait for the sandbox's start: see takeOver.
func (s *localServer) attach(ctx context.Context, a *agent.Agent, id swarmnet.TaskID, spec swarmnet.SandboxSpec, att swarmnet.NetworkAttachment) (session.Attachment, bool, error) {
	_, err := s.d.local.Read().Network(string(att.Network))
	var r *local.Refusal
	if !errors.As(err, &r) || r.Kind != local.NotFound {
		return session.Attachment{}, false, err
	}
	if s.d.current() == nil {
		return session.Attachment{}, false, err
	}
	st, set := s.d.local.Read(), a.Assigned()
	if holders := s.holders(set, id, att); len(holders) > 0 {
		if !st.InUse(st.Sandboxes[id]) {
			return session.Attachment{Network: set.Networks[holders[0].Network]}, true, nil
		}
		s.d.addrLock.Lock()
		defer s.d.addrLock.Unlock()
		got, err := s.takeOver(ctx, a, id, spec, att)
		return got, true, err
	}
	got, err := a.Attach(ctx, id, spec.Name, spec.Task.Hostname, att, requestedService(spec))
	return got, true, err
}

// detach releases endpoints on the cluster's networks. If no manager answers, the agent does so later.
func (s *localServer) detach(ctx context.Context, a *agent.Agent, id swarmnet.TaskID, network swarmnet.NetworkID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if err := a.Detach(ctx, id, network); err != nil {
		s.d.log.Warn("the managers still hold addresses of a sandbox", "sandbox", swarmnet.ShortID(id), "err", err)
	}
}

// start starts a sandbox. It returns when the process runs, or with the reason why it cannot run.
func (s *localServer) start(ctx context.Context, ref string) error {
	env, a, err := s.usableEnv(ctx)
	if err != nil {
		return err
	}
	// Look up the holders of the ports before the step. The lookup may wait until a port is released, and that may wait
	// for the step.
	answers := map[swarmnet.PortSpec]string{}
	ask := env.Busy
	env.Busy = func(p swarmnet.PortSpec) string {
		answers[p] = ask(p)
		return answers[p]
	}
	_, sb, err := s.d.local.Read().Start(ref, env)
	if err != nil {
		return refusal(err)
	}
	env.Busy = func(p swarmnet.PortSpec) string { return answers[p] }
	err = s.withEndpoints(ctx, a, sb.Sandbox, func() error {
		_, err := s.step(ctx, func(st local.State) (next local.State, err error) {
			next, sb, err = st.Start(ref, env)
			return next, err
		})
		return err
	})
	if err != nil {
		return refusal(err)
	}
	state, err := s.d.local.Await(ctx, func(st local.State) bool {
		now, there := st.Sandboxes[sb.ID]
		return !there || now.Run != sb.Run || now.State == swarmnet.SandboxRunning || now.Status.State.Terminal()
	})
	if err != nil {
		return err
	}
	switch now, there := state.Sandboxes[sb.ID]; {
	case !there:
		return status.Errorf(codes.Aborted, "container %s was removed meanwhile", sb.Spec.Name)
	case now.Status.State == swarmnet.TaskRejected && now.Run == sb.Run:
		return wire.Failed(now.Status.Why().Code, now.Status.Err)
	}
	return nil
}

func (s *localServer) StartSandbox(ctx context.Context, req *pb.ObjectRef) (*pb.Sandbox, error) {
	if err := s.ownOnly(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	if err := s.rejoin(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	if err := s.start(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	return s.get(ctx, req.GetRef())
}

func (s *localServer) StopSandbox(ctx context.Context, req *pb.StopSandboxRequest) (*pb.Sandbox, error) {
	if task, a, _ := s.task(ctx, req.GetRef()); a != nil && req.GetAllowTask() {
		return s.stopTask(ctx, a, task, req)
	}
	if err := s.notAdopted(req.GetRef()); err != nil {
		return nil, err
	}
	if err := s.ownOnly(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	grace, err := stopGrace(req)
	if err != nil {
		return nil, err
	}
	s.drain(ctx, req.GetRef())
	var sb local.Sandbox
	_, err = s.step(ctx, func(st local.State) (next local.State, err error) {
		next, sb, err = st.Stop(req.GetRef(), req.GetSignal(), grace)
		return next, err
	})
	if err != nil {
		return nil, refusal(err)
	}
	if err := s.await(ctx, sb.ID, func(now local.Sandbox) bool { return !now.Active() || now.Wanted }); err != nil {
		return nil, err
	}
	s.awaitFreed(ctx, sb)
	return s.get(ctx, string(sb.ID))
}

// freedTimeout limits the wait for the ports of a stopped sandbox. The sandbox counts as stopped even if they are still
// in use.
const freedTimeout = 2 * time.Second

// awaitFreed waits until the ports of a sandbox can be used again.
func (s *localServer) awaitFreed(ctx context.Context, was local.Sandbox) {
	ctx, cancel := context.WithTimeout(ctx, freedTimeout)
	defer cancel()
	a, err := s.d.awaitAgent(ctx)
	if now, there := s.d.local.Read().Sandboxes[was.ID]; err == nil && (!there || len(now.Ports) == 0) {
		a.WaitPortsFree(ctx, was.Ports)
	}
}

// await waits until ok returns true for the sandbox, or the sandbox is removed.
func (s *localServer) await(ctx context.Context, id swarmnet.TaskID, ok func(local.Sandbox) bool) error {
	_, err := s.d.local.Await(ctx, func(st local.State) bool {
		sb, there := st.Sandboxes[id]
		return !there || ok(sb)
	})
	return err
}

func (s *localServer) WaitSandbox(ctx context.Context, req *pb.ObjectRef) (*pb.Sandbox, error) {
	if err := s.ownOnly(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	sb, err := s.d.local.Read().Sandbox(req.GetRef())
	if err != nil {
		return nil, refusal(err)
	}
	var last local.Sandbox
	err = s.await(ctx, sb.ID, func(now local.Sandbox) bool {
		last = now
		return !now.Active() || now.State == swarmnet.SandboxRestarting
	})
	if err != nil {
		return nil, err
	}
	return sandboxToProto(last.Sandbox), nil
}

func (s *localServer) RemoveSandbox(ctx context.Context, req *pb.RemoveSandboxRequest) (*pb.RemoveSandboxResponse, error) {
	if t, a, _ := s.task(ctx, req.GetRef()); a != nil && t.State == swarmnet.SandboxExited && a.ForgetTask(ctx, t.ID) {
		return &pb.RemoveSandboxResponse{}, nil
	}
	if err := s.ownOnly(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	if !req.GetForce() {
		if err := s.notAdopted(req.GetRef()); err != nil {
			return nil, err
		}
		if _, _, err := s.d.local.Read().RemoveSandbox(req.GetRef(), false); err != nil {
			return nil, refusal(err)
		}
	}
	if sb, err := s.d.local.Read().Sandbox(req.GetRef()); err == nil && !req.GetVolumes() && !sb.Spec.AutoRemove {
		if err := s.d.nameVolumes(ctx, sb); err != nil {
			return nil, status.Errorf(codes.FailedPrecondition,
				"cannot keep the volumes of %s: %v: `swarmnet rm -f -v %[1]s` deletes them", sb.Spec.Name, err)
		}
	}
	return &pb.RemoveSandboxResponse{}, s.removeNow(ctx, a, req.GetRef(), req.GetVolumes())
}

// removeNow removes a sandbox and returns when nothing of it is left. Its anonymous volumes go if volumes is set.
func (s *localServer) removeNow(ctx context.Context, a *agent.Agent, ref string, volumes bool) error {
	s.drain(ctx, ref)
	var sb local.Sandbox
	_, err := s.step(ctx, func(st local.State) (next local.State, err error) {
		remove := st.RemoveSandbox
		if volumes {
			remove = st.RemoveWithVolumes
		}
		next, sb, err = remove(ref, true)
		return next, err
	})
	if err != nil {
		return refusal(err)
	}
	if err := s.await(ctx, sb.ID, func(local.Sandbox) bool { return false }); err != nil {
		return err
	}
	s.awaitFreed(ctx, sb)
	for _, att := range sb.Spec.Networks {
		if _, own := s.d.local.Read().Networks[att.Network]; !own {
			s.detach(ctx, a, sb.ID, "")
			break
		}
	}
	return nil
}

func (s *localServer) ConnectNetwork(ctx context.Context, req *pb.ConnectNetworkRequest) (*pb.Sandbox, error) {
	if err := s.notAdopted(req.GetSandbox()); err != nil {
		return nil, err
	}
	att, err := wire.NetworkAttachmentFromProto(req.GetAttachment())
	if err != nil {
		return nil, badRequest(err)
	}
	if task, a, err := s.task(ctx, req.GetSandbox()); err != nil || a != nil {
		return s.connectTask(ctx, a, task, att, err)
	}
	env, a, err := s.d.env(ctx)
	if err != nil {
		return nil, err
	}
	sb, err := s.d.local.Read().Sandbox(req.GetSandbox())
	if err != nil {
		return nil, refusal(err)
	}
	got, foreign, err := s.attach(ctx, a, sb.ID, sb.Spec, att)
	if err != nil {
		return nil, refusal(err)
	}
	if foreign {
		att.Network = got.Network.ID
		env.Cluster = append(env.Cluster, got.Network)
	}
	_, err = s.step(ctx, func(st local.State) (next local.State, err error) {
		next, sb, err = st.Connect(string(sb.ID), att, env)
		return next, err
	})
	if err != nil {
		if _, had := sb.Interfaces[att.Network]; foreign && !had {
			s.detach(ctx, a, sb.ID, got.Network.ID)
		}
		return nil, refusal(err)
	}
	if err := awaitApplied(ctx, a, sb.ID, env.Now); err != nil {
		var refused *driver.Refusal
		if errors.As(err, &refused) {
			return nil, s.undoConnect(context.WithoutCancel(ctx), a, sb, string(att.Network), refused)
		}
		return nil, err
	}
	return s.get(ctx, string(sb.ID))
}

// undoConnect detaches a sandbox from a network after the network's driver has refused it. It returns the driver's
// error.
func (s *localServer) undoConnect(ctx context.Context, a *agent.Agent, sb local.Sandbox, network string, refused error) error {
	env, _, err := s.d.env(ctx)
	if err == nil {
		_, err = s.step(ctx, func(st local.State) (next local.State, err error) {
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

// applyTimeout limits how long a command waits for a change of networks. The change goes on in the background.
const applyTimeout = 20 * time.Second

func awaitApplied(ctx context.Context, a *agent.Agent, id swarmnet.TaskID, since time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	err := a.WaitApplied(ctx, id, since)
	var refused *driver.Refusal
	if errors.As(err, &refused) {
		return refused
	}
	if err != nil {
		return status.Errorf(codes.DeadlineExceeded, "the change was saved, but not applied within %s: see the daemon's log", applyTimeout)
	}
	return nil
}

func (s *localServer) DisconnectNetwork(ctx context.Context, req *pb.DisconnectNetworkRequest) (*pb.Sandbox, error) {
	if err := s.notAdopted(req.GetSandbox()); err != nil {
		return nil, err
	}
	if task, a, err := s.task(ctx, req.GetSandbox()); err != nil || a != nil {
		return s.disconnectTask(ctx, a, task, req.GetNetwork(), err)
	}
	env, a, err := s.d.env(ctx)
	if err != nil {
		return nil, err
	}
	// If the network is not the node's own, it may be the network of the sandbox's service.
	if _, err := s.d.local.Read().Network(req.GetNetwork()); err != nil {
		s.drain(ctx, req.GetSandbox())
	}
	var was, sb local.Sandbox
	_, err = s.step(ctx, func(st local.State) (next local.State, err error) {
		was, _ = st.Sandbox(req.GetSandbox())
		disconnect := st.Disconnect
		if req.GetForce() {
			disconnect = st.ForceDisconnect
		}
		next, sb, err = disconnect(req.GetSandbox(), req.GetNetwork(), env)
		return next, err
	})
	if err != nil {
		return nil, refusal(err)
	}
	if err := awaitApplied(ctx, a, sb.ID, env.Now); err != nil {
		return nil, err
	}
	for id := range was.Interfaces {
		_, own := s.d.local.Read().Networks[id]
		if _, still := sb.Interfaces[id]; !own && !still {
			s.detach(ctx, a, sb.ID, id)
		}
	}
	return s.get(ctx, string(sb.ID))
}
