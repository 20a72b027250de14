package daemon

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/spec/containerid"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// These calls create, start, stop and remove the node's own sandboxes. The methods of local.State only return a new
// state, so a call outside updateState is a dry run. Their argument env has the facts about the host, such as its
// routes and its used ports. A sandbox's Run counts the starts of its process.

func (s *localServer) CreateSandbox(ctx context.Context, req *pb.CreateSandboxRequest) (*pb.Sandbox, error) {
	spec, err := requestedSandbox(req.GetSpec())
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
	if err := checkHasData(ctx, a, spec.Task); err != nil {
		return nil, err
	}
	if err := s.d.checkNotInDocker(ctx, spec.Task); err != nil {
		return nil, err
	}
	kept, err := s.d.keepProtections(&spec)
	if err != nil {
		return nil, err
	}
	id := containerid.New()
	if spec.Name == "" {
		spec.Name = s.d.generatedNames.reserve(id, s.d.local.Read)
		defer s.d.generatedNames.release(spec.Name)
	}
	spec.Task.Mounts = s.d.containers.NameVolumes(ctx, id, spec.Task) // generates names for anonymous volumes
	// In a cluster, a dry run refuses a bad request before the managers assign addresses. It leaves out the cluster's
	// networks, which env does not have yet.
	if st := s.d.local.Read(); s.d.currentMember() != nil {
		if _, _, err := st.CreateSandbox(id, withoutClusterNetworks(st, spec), env); err != nil {
			return nil, refusalToStatus(err)
		}
	}
	askedManagers, serviceOK, err := s.attachClusterNetworks(ctx, a, id, &spec, &env)
	if err == nil && !serviceOK { // its label names a service, but it is on none of that service's networks
		err = notJoinedError(spec)
	}
	if err == nil {
		_, err = s.updateState(ctx, func(st local.State) (next local.State, err error) {
			next, _, err = st.CreateSandbox(id, spec, env)
			return next, err
		})
	}
	if err != nil {
		if askedManagers {
			s.releaseEndpoints(ctx, a, id, everyNetwork)
		}
		return nil, refusalToStatus(err)
	}
	err = engineErrorToStatus(s.d.containers.CreateAnonymous(id, spec.Task.Mounts))
	if err == nil && req.GetStart() {
		err = s.startAndWait(ctx, string(id))
	}
	if err != nil {
		const withVolumes = true
		if undoErr := s.removeAndWait(context.WithoutCancel(ctx), a, string(id), withVolumes); undoErr != nil {
			s.d.log.Warn("a sandbox that did not start is still there", "sandbox", spec.Name, "err", undoErr)
		}
		return nil, err
	}
	created, err := s.describeSandbox(ctx, string(id))
	if err == nil {
		created.Warnings = slices.Concat(a.AddressWarnings(spec.Ports), kept,
			s.d.closedPortWarnings(ctx, a, s.d.portsOfSandbox(id, spec)), ipv6PortWarnings(created))
	}
	return created, err
}

// usableEnv is daemon.localEnv, but first waits until the agent can plan sandboxes. Otherwise the request would wait
// for ever.
func (s *localServer) usableEnv(ctx context.Context) (local.Env, *agent.Agent, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return local.Env{}, nil, err
	}
	if err := a.AwaitUsable(ctx); err != nil {
		return local.Env{}, nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	return s.d.localEnv(ctx)
}

// startAndWait starts a sandbox. It returns when the process runs, or with the reason why it cannot run.
func (s *localServer) startAndWait(ctx context.Context, ref string) error {
	env, a, err := s.usableEnv(ctx)
	if err != nil {
		return err
	}
	// env.Busy returns the holder of a host port: whatever uses it. It may wait for a release that needs the store, so
	// it must not run while updateState locks that. Therefore a dry run records its answers first.
	holderByPort := map[model.PortSpec]string{}
	lookUpHolder := env.Busy
	env.Busy = func(p model.PortSpec) string {
		holderByPort[p] = lookUpHolder(p)
		return holderByPort[p]
	}
	_, sb, err := s.d.local.Read().Start(ref, env)
	if err != nil {
		return refusalToStatus(err)
	}
	env.Busy = func(p model.PortSpec) string { return holderByPort[p] } // the real start replays them
	err = s.startWithEndpoints(ctx, a, sb.Sandbox, func() error {
		_, err := s.updateState(ctx, func(st local.State) (next local.State, err error) {
			next, sb, err = st.Start(ref, env)
			return next, err
		})
		return err
	})
	if err != nil {
		return refusalToStatus(err)
	}
	state, err := s.d.local.Await(ctx, func(st local.State) bool {
		now, there := st.Sandboxes[sb.ID]
		return !there || now.Run != sb.Run || now.State == model.SandboxRunning || now.Status.State.Terminal()
	})
	if err != nil {
		return err
	}
	switch now, there := state.Sandboxes[sb.ID]; {
	case !there:
		return status.Errorf(codes.Aborted, "container %s was removed meanwhile", sb.Spec.Name)
	case now.Status.State == model.TaskRejected && now.Run == sb.Run:
		return wire.Failed(now.Status.Why().Code, now.Status.Err)
	}
	return nil
}

func (s *localServer) StartSandbox(ctx context.Context, req *pb.ObjectRef) (*pb.Sandbox, error) {
	if err := s.checkNotServiceTask(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	if err := s.checkStillHasData(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	if err := s.rejoinService(ctx, req.GetRef()); err != nil { // the service in its label may have been created again
		return nil, err
	}
	if err := s.startAndWait(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	return s.describeSandbox(ctx, req.GetRef())
}

func (s *localServer) StopSandbox(ctx context.Context, req *pb.StopSandboxRequest) (*pb.Sandbox, error) {
	// findServiceTask returns an agent only for a task of a service.
	if task, a, _ := s.findServiceTask(ctx, req.GetRef()); a != nil && req.GetAllowTask() {
		return s.stopTask(ctx, a, task, req)
	}
	if err := s.checkNotAdopted(req.GetRef()); err != nil {
		return nil, err
	}
	if err := s.checkNotServiceTask(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	grace, err := stopGrace(req)
	if err != nil {
		return nil, err
	}
	s.drainSandbox(ctx, req.GetRef())
	var sb local.Sandbox
	_, err = s.updateState(ctx, func(st local.State) (next local.State, err error) {
		next, sb, err = st.Stop(req.GetRef(), req.GetSignal(), grace)
		return next, err
	})
	if err != nil {
		return nil, refusalToStatus(err)
	}
	stoppedOrStartedAgain := func(now local.Sandbox) bool { return !now.Active() || now.Wanted }
	if err := s.awaitSandbox(ctx, sb.ID, stoppedOrStartedAgain); err != nil {
		return nil, err
	}
	s.awaitPortsFree(ctx, sb)
	return s.describeSandbox(ctx, string(sb.ID))
}

// portsFreeTimeout limits the wait for the ports of a stopped sandbox. The sandbox counts as stopped even if they are
// still in use.
const portsFreeTimeout = 2 * time.Second

// awaitPortsFree waits until the ports of a sandbox can be used again. It does not wait if the sandbox still publishes
// ports.
func (s *localServer) awaitPortsFree(ctx context.Context, before local.Sandbox) {
	ctx, cancel := context.WithTimeout(ctx, portsFreeTimeout)
	defer cancel()
	a, err := s.d.awaitAgent(ctx)
	if now, there := s.d.local.Read().Sandboxes[before.ID]; err == nil && (!there || len(now.Ports) == 0) {
		a.WaitPortsFree(ctx, before.Ports)
	}
}

// awaitSandbox waits until ok returns true for the sandbox, or the sandbox is removed.
func (s *localServer) awaitSandbox(ctx context.Context, id model.TaskID, ok func(local.Sandbox) bool) error {
	_, err := s.d.local.Await(ctx, func(st local.State) bool {
		sb, there := st.Sandboxes[id]
		return !there || ok(sb)
	})
	return err
}

// awaitSandboxGone waits until the sandbox is removed.
func (s *localServer) awaitSandboxGone(ctx context.Context, id model.TaskID) error {
	return s.awaitSandbox(ctx, id, func(local.Sandbox) bool { return false })
}

func (s *localServer) WaitSandbox(ctx context.Context, req *pb.ObjectRef) (*pb.Sandbox, error) {
	if err := s.checkNotServiceTask(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	eventsBefore := s.d.local.LastEvent()
	last, err := s.d.local.Read().Sandbox(req.GetRef())
	if err != nil {
		return nil, refusalToStatus(err)
	}
	hasEnded := func() bool { return !last.Active() || last.State == model.SandboxRestarting }
	err = s.awaitSandbox(ctx, last.ID, func(now local.Sandbox) bool {
		last = now
		return hasEnded()
	})
	if err != nil {
		return nil, err
	}
	if !hasEnded() { // it was removed before its end was seen
		last.State = model.SandboxExited
		last.Status.ExitCode = s.exitCodeOfRemoved(last.ID, eventsBefore)
	}
	return sandboxToProto(last.Sandbox), nil
}

// exitCodeOfRemoved returns the exit status of a sandbox that was removed after the event with the number after.
func (s *localServer) exitCodeOfRemoved(id model.TaskID, after uint64) int {
	events, _, _ := s.d.local.Events(after)
	for _, e := range events {
		if e.ID == string(id) && e.Action == "die" {
			return e.ExitCode
		}
	}
	return executor.ExitKilled
}

func (s *localServer) RemoveSandbox(
	ctx context.Context, req *pb.RemoveSandboxRequest,
) (*pb.RemoveSandboxResponse, error) {
	// An ended task of a service can be removed once the managers no longer assign it.
	task, taskAgent, _ := s.findServiceTask(ctx, req.GetRef())
	isEndedTask := taskAgent != nil && task.State == model.SandboxExited
	if isEndedTask && taskAgent.ForgetTask(ctx, task.ID) {
		return &pb.RemoveSandboxResponse{}, nil
	}
	if err := s.checkNotServiceTask(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	if !req.GetForce() {
		if err := s.checkNotAdopted(req.GetRef()); err != nil {
			return nil, err
		}
		const force = false // removeAndWait always forces, so this dry run must refuse a running sandbox
		if _, _, err := s.d.local.Read().RemoveSandbox(req.GetRef(), force); err != nil {
			return nil, refusalToStatus(err)
		}
	}
	// CreateSandbox could not name a volume if the image arrived later, and older releases named none. Such a volume
	// would be deleted with the container, so name it now: see anonymousvolumes.go.
	if sb, err := s.d.local.Read().Sandbox(req.GetRef()); err == nil && !req.GetVolumes() && !sb.Spec.AutoRemove {
		if err := s.d.nameVolumes(ctx, sb); err != nil {
			return nil, status.Errorf(codes.FailedPrecondition,
				"cannot keep the volumes of %s: %v: `swarmnet rm -f -v %[1]s` deletes them", sb.Spec.Name, err)
		}
	}
	return &pb.RemoveSandboxResponse{}, s.removeAndWait(ctx, a, req.GetRef(), req.GetVolumes())
}

// removeAndWait removes a sandbox and returns when nothing of it is left. If volumes is set, its anonymous volumes are
// deleted, too.
func (s *localServer) removeAndWait(ctx context.Context, a *agent.Agent, ref string, volumes bool) error {
	s.drainSandbox(ctx, ref)
	var sb local.Sandbox
	_, err := s.updateState(ctx, func(st local.State) (next local.State, err error) {
		remove := st.RemoveSandbox
		if volumes {
			remove = st.RemoveWithVolumes
		}
		const force = true
		next, sb, err = remove(ref, force)
		return next, err
	})
	if err != nil {
		return refusalToStatus(err)
	}
	if err := s.awaitSandboxGone(ctx, sb.ID); err != nil {
		return err
	}
	s.awaitPortsFree(ctx, sb)
	for _, att := range sb.Spec.Networks {
		if _, isLocal := s.d.local.Read().Networks[att.Network]; !isLocal {
			s.releaseEndpoints(ctx, a, sb.ID, everyNetwork)
			break
		}
	}
	return nil
}
