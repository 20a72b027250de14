package daemon

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/local/store"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver/cni"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// agentTimeout limits how long a command waits for the node's agent. The agent is replaced when the node joins or
// leaves a cluster.
const agentTimeout = 15 * time.Second

// openLocal opens the store with the node's own networks and sandboxes, and brings it up to date for this start of the
// daemon.
func (d *daemon) openLocal() error {
	env, err := agent.HostEnv(d.cfg.RunDir)
	if err != nil {
		d.log.Warn("the host's routes cannot be read: the predefined network may overlap one", "err", err)
	}
	env.IPv6Only = isHostIPv6Only()
	forBridge := env
	if len(d.cfg.AddressPools) > 0 { // the default bridge network may move into the pools, and must avoid the cluster's
		forBridge.Cluster = d.cfg.storedNetworks()
	}
	forBridge = d.withSubnetHints(forBridge)
	d.local, err = store.Open(filepath.Join(d.cfg.DataDir, "local"), forBridge, d.log)
	if err != nil {
		return err
	}
	if err := d.resumeAdopted(); err != nil {
		return err
	}
	_, err = d.local.Step(func(st local.State) (local.State, error) {
		next, errs := st.StartWithDaemon(env)
		for _, err := range errs {
			d.log.Warn("a sandbox of the restart policy always is not started", "err", err)
		}
		// A sandbox without a record in the run directory has ended with a reboot.
		return next.AfterBoot(func(id model.TaskID) bool { return agent.Recorded(d.cfg.RunDir, id) }, env.Now), nil
	})
	return err
}

// runStandaloneAgent runs an agent for the node's own sandboxes until ctx ends or a member is installed. The member's
// agent then takes them over.
func (d *daemon) runStandaloneAgent(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d.awaitCleanup()
	a, err := agent.New(agent.Config{
		DataDir:       filepath.Join(d.cfg.DataDir, "local"),
		CNIDir:        d.cfg.cniDir(),
		RunDir:        d.cfg.RunDir,
		Hostname:      d.cfg.Hostname,
		Version:       version.Version,
		ResolvConf:    d.cfg.ResolvConf,
		DNS:           d.cfg.DNS,
		Balancing:     d.balancing,
		FirewallOff:   d.cfg.HostFirewall == FirewallOff,
		Features:      d.features,
		Logger:        d.log,
		Local:         d.local,
		Workloads:     d.cfg.workloadPolicy(d.containers),
		RemoveVolumes: d.removeAnonymousVolumes,
	})
	if err != nil {
		return fmt.Errorf("cannot run containers: %w", err)
	}
	d.setAgent(a)
	defer d.setAgent(nil)
	go func() {
		select {
		case <-ctx.Done():
		case <-d.memberInstalled:
			cancel()
		}
	}()
	return a.Run(ctx)
}

// awaitCleanup waits until the last member's agent has removed its objects from the host.
func (d *daemon) awaitCleanup() {
	d.cleanupLock.Lock()
	defer d.cleanupLock.Unlock()
}

func (d *daemon) setAgent(a *agent.Agent) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.agent = a
	d.notifyAssignmentsChanged()
	close(d.agentChanged)
	d.agentChanged = make(chan struct{})
}

// awaitAgent returns the running agent. If there is none, it waits for the next one.
func (d *daemon) awaitAgent(ctx context.Context) (*agent.Agent, error) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	for {
		d.mu.Lock()
		a, next := d.agent, d.agentChanged
		d.mu.Unlock()
		if a != nil {
			return a, nil
		}
		select {
		case <-ctx.Done():
			return nil, status.Error(codes.Unavailable, "this node's agent is not running yet: see the daemon's log, and try again")
		case <-next:
		}
	}
}

// localEnv returns the current state of the host and the cluster's networks, and the running agent.
func (d *daemon) localEnv(ctx context.Context) (local.Env, *agent.Agent, error) {
	a, err := d.awaitAgent(ctx)
	if err != nil {
		return local.Env{}, nil, err
	}
	env, err := agent.HostEnv(d.cfg.RunDir)
	if err != nil {
		return env, nil, err
	}
	env.Busy = a.PortHolders() // returns the holder of a host port
	env.Tasks = a.Tasks()
	env.Conf = func(spec model.NetworkSpec) (string, error) { return cni.Load(ctx, spec) } // reads a CNI file
	env.Cluster = d.clusterNetworks(a)
	return env, a, nil
}

// clusterNetworks returns the cluster's networks that this node knows. A manager knows all, and a worker those that it
// takes part in.
func (d *daemon) clusterNetworks(a *agent.Agent) []model.Network {
	var out []model.Network
	if m := d.currentMember(); m != nil {
		if mgr := m.manager.Load(); mgr != nil {
			return slices.AppendSeq(out, mgr.View().Networks())
		}
	}
	return slices.AppendSeq(out, maps.Values(a.Assigned().Networks))
}

// refusalToStatus adds a gRPC code to a *local.Refusal, so that clients can tell the cause. It returns other errors
// unchanged.
func refusalToStatus(err error) error {
	var r *local.Refusal
	if !errors.As(err, &r) {
		return err
	}
	code := codes.FailedPrecondition
	switch r.Kind {
	case local.Invalid:
		code = codes.InvalidArgument
	case local.NotFound:
		code = codes.NotFound
	case local.Exists:
		code = codes.AlreadyExists
	}
	return wire.ErrorInfo{Field: wire.FieldOf(err)}.Status(code, r.Text)
}

func badRequest(err error) error { return wire.Malformed(err) }
