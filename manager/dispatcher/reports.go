package dispatcher

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/redact"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// reportQueue collects a node's reports about its tasks and ports, and proposes them in batches.
type reportQueue struct {
	backend        Backend
	node, manager  model.NodeID
	epoch          uint64
	committedCount chan uint64 // number of messages whose reports are committed; holds only the newest number
	// Each session starts with reports that the state may have already, and these are skipped. Once a report was
	// queued, the state may lag behind it, so later ones are always queued.
	queuedPorts, queuedFloating bool
	volumeFeed                  VolumeFeed // used in volumes.go
	bindFeed                    BindFeed   // used in binds.go

	mu             sync.Mutex
	pending        []state.Command
	statusMessages uint64 // number of status messages so far whose reports were added to pending
	wake           chan struct{}
}

func newReportQueue(b Backend, node, manager model.NodeID, epoch uint64) *reportQueue {
	return &reportQueue{
		backend: b, node: node, manager: manager, epoch: epoch,
		committedCount: make(chan uint64, 1), wake: make(chan struct{}, 1),
		volumeFeed: VolumeFeed{Node: node, Epoch: epoch}, bindFeed: BindFeed{Node: node, Epoch: epoch},
	}
}

// addTaskStatuses queues the reports of a message. If the agent reports faster than the managers can commit, it returns
// an error that ends the session. The agent then reports again.
func (r *reportQueue) addTaskStatuses(m *pb.TaskStatuses) error {
	batch := make([]state.Command, 0, len(m.GetUpdates()))
	for _, u := range m.GetUpdates() {
		st, err := wire.TaskStatusFromProto(u.GetStatus())
		if err != nil {
			return status.Errorf(codes.InvalidArgument, "the status of task %s is malformed: %v", u.GetTask(), err)
		}
		if u.GetTask() == "" || u.GetStatus().GetState() == pb.TaskState_TASK_STATE_UNSPECIFIED {
			return status.Error(codes.InvalidArgument, "a status report names no task or no state")
		}
		if st.Err != "" { // an older node has not redacted it
			t, _ := r.backend.View().Task(model.TaskID(u.GetTask()))
			st = redact.Status(st, t.Spec)
		}
		st.Message, st.Err = truncate(st.Message), truncate(st.Err)
		st.Cause = model.CauseCode(truncate(string(st.Cause.Code))).Of(truncate(st.Cause.Subject))
		batch = append(batch, state.UpdateTaskStatus{
			Task: model.TaskID(u.GetTask()), Status: st, Node: r.node, Epoch: r.epoch,
			SlotInherits: st.State.Terminal(), // its successor may have its addresses without the reuse delay
		})
	}
	return r.enqueue(batch, oneStatusMessage)
}

// An outbound-only node reports its path to each peer. The managers store at most maxPaths, each of at most maxPathText
// bytes.
const maxPaths, maxPathText = 256, 520

// addPorts queues a report about degraded ports, about parts that the node fails to apply, and about its paths.
func (r *reportQueue) addPorts(m *pb.DegradedPorts) error {
	ports, err := wire.DegradedPortsFromProto(m.GetPorts())
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the report of degraded ports is malformed: %v", err)
	}
	ports = ports[:min(len(ports), maxDegraded)]
	for i := range ports {
		ports[i].Why = truncate(ports[i].Why)
	}
	report := state.ReportPorts{
		Node: r.node, Epoch: r.epoch, Ports: ports, Failures: wire.PartFailuresFromProto(m.GetFailures()),
		Paths:  wire.PeerPathsFromProto(m.GetPaths()[:min(len(m.GetPaths()), maxPaths)]),
		Switch: wire.SwitchReportFromProto(m.GetSwitchReport()).Bounded(),
	}
	for _, names := range [][]string{report.Switch.NoTunnel, report.Switch.OnlyTunnel} {
		for i := range names {
			names[i] = truncate(names[i])
		}
	}
	report.Paths = slices.DeleteFunc(report.Paths,
		func(p model.PeerPath) bool { return len(p.Node)+len(p.Kind)+len(p.Via) > maxPathText })
	if n, ok := r.backend.View().Node(r.node); ok && !r.queuedPorts && report.Repeats(n) {
		return nil
	}
	r.queuedPorts = true
	return r.enqueue([]state.Command{report}, noStatusMessage)
}

// addFloating queues a report about floating addresses.
func (r *reportQueue) addFloating(m *pb.FloatingReports) error {
	v := r.backend.View()
	sent, err := wire.FloatingReportsFromProto(m.GetReports())
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the report of floating addresses is malformed: %v", err)
	}
	var known []model.FloatingReport
	for a := range v.FloatingAddresses() {
		if i := slices.IndexFunc(sent, func(f model.FloatingReport) bool { return f.Address == a.ID }); i >= 0 {
			known = append(known, model.FloatingReport{
				Address: a.ID, Interface: truncate(sent[i].Interface), Claim: sent[i].Claim,
				Problem: truncate(strings.Join(strings.Fields(sent[i].Problem), " ")),
			})
		}
	}
	if !r.queuedFloating && v.Reported(r.node, known) {
		return nil
	}
	r.queuedFloating = true
	return r.enqueue([]state.Command{state.ReportFloating{Node: r.node, Epoch: r.epoch, Reports: known}}, noStatusMessage)
}

// The agent learns how many of its status messages are committed. Its other messages are not counted.
const (
	noStatusMessage  = 0
	oneStatusMessage = 1
)

func (r *reportQueue) enqueue(batch []state.Command, messages uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending)+len(batch) > maxPendingReports {
		return status.Error(codes.ResourceExhausted, "too many status reports wait to be committed: open a new session and report again")
	}
	r.pending = append(r.pending, batch...)
	r.statusMessages += messages
	wake.Up(r.wake)
	return nil
}

func (r *reportQueue) take() ([]state.Command, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := r.pending
	r.pending = nil
	return out, r.statusMessages
}

// run proposes the reports until ctx ends. It retries while there is no quorum.
func (r *reportQueue) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
		}
		batch, count := r.take()
		request := asOneRequest(ctx)
		for len(batch) > 0 {
			if committed := r.propose(request, batch); committed > 0 {
				batch, request = batch[committed:], asOneRequest(ctx)
			}
			if r.backend.View().IsSuperseded(r.session()) { // they may have been refused, so the agent must repeat them
				return errSuperseded
			}
			if len(batch) == 0 {
				break
			}
			if !wake.Sleep(ctx, retryDelay) {
				return nil
			}
		}
		select {
		case <-r.committedCount: // the session has not sent the old number yet, so replace it
		default:
		}
		r.committedCount <- count
	}
}

// asOneRequest returns a context in which all attempts to propose some reports have the same entry id. An attempt that has
// timed out may still be committed, and must not overwrite the reports that have followed its repeat.
func asOneRequest(ctx context.Context) context.Context {
	return repeats.Begin(ctx, rand.Text(), "", "reports", nil)
}

func (r *reportQueue) session() state.Session { return state.Session{Node: r.node, Manager: r.manager} }

// propose returns the number of committed reports. It includes reports that the state has rejected, for example because
// of an unknown task, since a retry would not help.
func (r *reportQueue) propose(ctx context.Context, batch []state.Command) int {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	results, _ := r.backend.ProposeReports(ctx, nodeActor(r.node), r.session(), batch...) // run repeats the rest
	return len(results)
}

const (
	maxText     = 4 << 10 // bytes; a text may contain the output of a program
	maxDegraded = 4096    // ports in one report
)

// truncate truncates a text that is too long.
func truncate(s string) string {
	if len(s) <= maxText {
		return s
	}
	return strings.ToValidUTF8(s[:maxText], "") + " …"
}
