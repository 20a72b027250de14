package manager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// answerTimeout limits the time that a caller waits for the group. It is long enough for an election.
const answerTimeout = 5 * time.Second

const (
	// entrySize is the maximum size of a log entry with several commands. A larger command gets its own entry.
	entrySize = 1 << 20 // bytes
	// maxChange is the maximum size of an encoded command with its time and actor. It is below raftnode.MaxProposal.
	maxChange = 2 << 20 // bytes
)

// Propose replicates commands in order. It waits until this manager has applied them, and returns the result of each.
// Small commands share one log entry, and a single command also shares it with those of concurrent callers. If Propose
// returns an error, the results belong to the first commands, which are certainly committed. Errors carry gRPC codes. A
// command that the state rejects gives a result, not an error. If an earlier attempt of the caller's request has made
// its change, Propose only returns the results of that: see package repeats.
func (m *Manager) Propose(ctx context.Context, actor string, cmds ...state.Command) ([]state.Result, error) {
	return m.proposeAs(ctx, caller{actor: actor, origin: m.origin(ctx)}, cmds)
}

// ProposeReports is Propose for the reports of a session.
func (m *Manager) ProposeReports(ctx context.Context, actor string, session state.Session, cmds ...state.Command,
) ([]state.Result, error) {
	return m.proposeAs(ctx, caller{actor: actor, session: session}, cmds)
}

func (m *Manager) proposeAs(ctx context.Context, by caller, cmds []state.Command) ([]state.Result, error) {
	node := m.node.Load()
	if node == nil {
		return nil, errStarting
	}
	if m.isBelowMinLevel() {
		if err := m.Linearize(ctx); err != nil {
			return nil, err
		}
	}
	return repeats.Propose(ctx, m.View(), func(id *[16]byte) ([]state.Result, error) {
		if id == nil && len(cmds) == 1 {
			return m.proposeShared(ctx, node, by, cmds[0])
		}
		results, _, err := m.proposeAll(ctx, node, by, id, cmds)
		return results, err
	})
}

// ServeOnce is the interceptor that lets Propose recognise a request that is sent again.
func (m *Manager) ServeOnce(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	return m.control.ServeOnce(ctx, req, info, handle)
}

// caller is the source of a log entry.
type caller struct {
	actor   string
	origin  state.Origin
	session state.Session
}

// origin describes the call with this context. Members need no description, because the state has their addresses.
func (m *Manager) origin(ctx context.Context) state.Origin {
	p := rpcauth.Peer(ctx)
	if p.From == "" || p.IsNode() {
		return state.Origin{}
	}
	self, _ := m.View().Node(m.cfg.Identity.NodeID())
	return state.Origin{From: p.From, Via: self.Name(), Cert: p.AdminCert()}
}

// proposeAll does the work of Propose. If it returns an error, refused reports that the commands without a result were
// not proposed, because one of them cannot be. id is that of the first entry, or nil for a random one.
func (m *Manager) proposeAll(ctx context.Context, node *raftnode.Node, by caller, id *[16]byte, cmds []state.Command,
) (all []state.Result, refused bool, err error) {
	for len(cmds) > 0 {
		data, n, err := m.encodeEntry(by, state.Batch{Commands: cmds})
		if err != nil {
			return all, true, err
		}
		results, err := m.proposeEntry(ctx, node, id, data)
		if err != nil {
			return all, errors.Is(err, raftnode.ErrRefused), m.rpcError(err)
		}
		if len(results) != n {
			return all, false, status.Errorf(codes.Internal, "the state answered %d commands with %d results", n, len(results))
		}
		all, cmds = append(all, results...), cmds[n:]
		id = nil
	}
	return all, false, nil
}

// encodeEntry encodes as many commands of a batch as fit into a log entry, and returns their number. It adds the time,
// the caller and the feature level. Errors carry gRPC codes.
func (m *Manager) encodeEntry(by caller, b state.Batch) (data []byte, n int, err error) {
	b.At, b.Actor, b.Origin, b.Level = time.Now(), by.actor, by.origin, m.writtenLevel()
	b.Session = by.session
	data, n, err = state.EncodeSome(b, entrySize)
	switch {
	case errors.Is(err, state.ErrLevel):
		return nil, 0, status.Error(codes.FailedPrecondition, err.Error())
	case err != nil:
		return nil, 0, status.Error(codes.Internal, err.Error())
	case len(data) > maxChange:
		return nil, 0, status.Errorf(codes.InvalidArgument,
			"the change has %d octets, and may have %d: keep large settings elsewhere", len(data), maxChange)
	}
	return data, n, nil
}

func (m *Manager) proposeEntry(ctx context.Context, node *raftnode.Node, id *[16]byte, data []byte) ([]state.Result, error) {
	ctx, cancel := lag.WithTimeout(ctx, answerTimeout)
	defer cancel()
	if sim := m.cfg.Simulator; sim != nil {
		sim.AwaitTurn(ctx, data)
	}
	start := time.Now()
	v, err := node.ProposeAs(ctx, id, data)
	m.replica.counters.noteProposal(start, err)
	if err != nil {
		return nil, err
	}
	results, ok := v.([]state.Result)
	if !ok {
		return nil, status.Errorf(codes.Internal, "the state answered with %T", v)
	}
	return results, nil
}

// Linearize waits until View contains every change that any manager had acknowledged before the call. It raises a
// stored cluster to version.MinLevel.
func (m *Manager) Linearize(ctx context.Context) error {
	node := m.node.Load()
	if node == nil {
		return errStarting
	}
	ctx, cancel := lag.WithTimeout(ctx, answerTimeout)
	defer cancel()
	if err := node.Linearize(ctx); err != nil {
		return m.callError(err, "")
	}
	if m.isBelowMinLevel() {
		return m.raiseToMinLevel(ctx, node)
	}
	return nil
}

// Changes returns the events after a revision, or OUT_OF_RANGE if they are no longer retained.
func (m *Manager) Changes(since uint64) (changes []state.Event, upTo uint64, more <-chan struct{}, err error) {
	changes, upTo, more, err = m.replica.changes.since(since)
	if errors.Is(err, errCompacted) {
		err = status.Errorf(codes.OutOfRange, "what changed since revision %d is not retained any more: list again, and watch from there", since)
	}
	return changes, upTo, more, err
}

// Retained returns the oldest revision for which Changes still has all events.
func (m *Manager) Retained() uint64 { return m.replica.changes.retained() }

// bootstrap proposes the first objects of a new cluster, unless they exist.
func (m *Manager) bootstrap(ctx context.Context, b Bootstrap) error {
	for ctx.Err() == nil {
		err := m.Linearize(ctx)
		if err == nil {
			if _, ok := m.View().Cluster(); ok {
				return nil
			}
			var results []state.Result
			results, err = m.Propose(ctx, "init", m.firstCommands(b)...)
			for i, r := range results {
				if r.Err != nil {
					return fmt.Errorf("step %d of the first entry: %w", i+1, r.Err)
				}
			}
			if err == nil {
				return nil
			}
		}
		if status.Code(err) != codes.Unavailable {
			return err
		}
	}
	return nil
}

// firstCommands returns the commands that create a new cluster. A separate command raises the feature level, so that an
// older manager stops reading the log there.
func (m *Manager) firstCommands(b Bootstrap) []state.Command {
	b.Cluster.UnlistedCertsRevoked = true // a new cluster never issues any
	b.Cluster.BudgetFloor = model.DefaultMemoryBudget
	b.Cluster.AvoidsNodeNetworks = true
	return []state.Command{
		state.CreateCluster{Cluster: b.Cluster},
		state.RaiseLevel{Level: m.cfg.MaxLevel},
		state.CreateNode{Node: b.Node},
		state.SetRaftID{Node: b.Node.ID, RaftID: firstRaftID},
		state.CreateNetwork{Network: ingressNetwork(b.Cluster.ID)},
	}
}

// ingressNetwork returns the initial network of the routing mesh. An admin may replace it.
func ingressNetwork(c model.ClusterID) model.Network {
	return model.Network{
		ID:   model.NetworkID(model.DeriveID("ingress", string(c))),
		Spec: model.NetworkSpec{Name: model.IngressNetworkName, Driver: model.DriverOverlay, Ingress: true, IPv6: true},
	}
}
