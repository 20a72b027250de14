package dispatcher

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// reports collects a node's reports about its tasks and ports, and proposes them in batches.
type reports struct {
	backend   Backend
	node      swarmnet.NodeID
	epoch     uint64
	committed chan uint64 // number of messages whose reports are committed; holds only the newest number
	// Each stream starts with reports that the state may have already. Once one was queued, the state may lag behind.
	queuedPorts, queuedFloating bool
	volumeFeed                  VolumeFeed

	mu      sync.Mutex
	pending []state.Command
	taken   uint64 // number of status messages so far whose reports were added to pending
	wake    chan struct{}
}

func newReports(b Backend, node swarmnet.NodeID, epoch uint64) *reports {
	return &reports{
		backend: b, node: node, epoch: epoch, committed: make(chan uint64, 1), wake: make(chan struct{}, 1),
		volumeFeed: VolumeFeed{Node: node, Epoch: epoch},
	}
}

// add queues the reports of a message. If the agent reports faster than the managers can commit, add returns an error
// that ends the session. The agent then reports again.
func (r *reports) add(m *pb.TaskStatuses) error {
	batch := make([]state.Command, 0, len(m.GetUpdates()))
	for _, u := range m.GetUpdates() {
		st, err := wire.TaskStatusFromProto(u.GetStatus())
		if err != nil {
			return status.Errorf(codes.InvalidArgument, "the status of task %s is malformed: %v", u.GetTask(), err)
		}
		if u.GetTask() == "" || u.GetStatus().GetState() == pb.TaskState_TASK_STATE_UNSPECIFIED {
			return status.Error(codes.InvalidArgument, "a status report names no task or no state")
		}
		st.Message, st.Err = truncate(st.Message), truncate(st.Err)
		st.Cause = swarmnet.CauseCode(truncate(string(st.Cause.Code))).Of(truncate(st.Cause.Subject))
		batch = append(batch, state.UpdateTaskStatus{
			Task: swarmnet.TaskID(u.GetTask()), Status: st, Node: r.node, Epoch: r.epoch,
			SlotInherits: st.State.Terminal(),
		})
	}
	return r.put(batch, 1)
}

// The managers store so many paths of a node, of so many bytes each.
const maxPaths, maxPathText = 256, 520

// ports queues a report about degraded ports and about parts that the node fails to apply.
func (r *reports) ports(m *pb.DegradedPorts) error {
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
		Paths: wire.PeerPathsFromProto(m.GetPaths()[:min(len(m.GetPaths()), maxPaths)]),
	}
	report.Paths = slices.DeleteFunc(report.Paths,
		func(p swarmnet.PeerPath) bool { return len(p.Node)+len(p.Kind)+len(p.Via) > maxPathText })
	if n, ok := r.backend.View().Node(r.node); ok && !r.queuedPorts && report.Repeats(n) {
		return nil
	}
	r.queuedPorts = true
	return r.put([]state.Command{report}, 0)
}

// floating queues a report about floating addresses.
func (r *reports) floating(m *pb.FloatingReports) error {
	v := r.backend.View()
	sent, err := wire.FloatingReportsFromProto(m.GetReports())
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the report of floating addresses is malformed: %v", err)
	}
	var known []swarmnet.FloatingReport
	for a := range v.FloatingAddresses() {
		if i := slices.IndexFunc(sent, func(f swarmnet.FloatingReport) bool { return f.Address == a.ID }); i >= 0 {
			known = append(known, swarmnet.FloatingReport{
				Address: a.ID, Interface: truncate(sent[i].Interface), Claim: sent[i].Claim,
				Problem: truncate(strings.Join(strings.Fields(sent[i].Problem), " ")),
			})
		}
	}
	if !r.queuedFloating && v.Reported(r.node, known) {
		return nil
	}
	r.queuedFloating = true
	return r.put([]state.Command{state.ReportFloating{Node: r.node, Epoch: r.epoch, Reports: known}}, 0)
}

func (r *reports) put(batch []state.Command, messages uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending)+len(batch) > maxPending {
		return status.Error(codes.ResourceExhausted, "too many status reports wait to be committed: open a new session and report again")
	}
	r.pending = append(r.pending, batch...)
	r.taken += messages
	wake.Up(r.wake)
	return nil
}

func (r *reports) take() ([]state.Command, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := r.pending
	r.pending = nil
	return out, r.taken
}

// run proposes the reports until ctx ends. It retries while there is no quorum.
func (r *reports) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
		}
		batch, count := r.take()
		for len(batch) > 0 {
			batch = batch[r.propose(ctx, batch):]
			if len(batch) == 0 {
				break
			}
			if !wake.Sleep(ctx, 200*time.Millisecond) {
				return nil
			}
		}
		select {
		case <-r.committed: // the session has not sent the old number yet, so replace it
		default:
		}
		r.committed <- count
	}
}

// propose returns the number of committed reports. It includes reports that the state has rejected, for example because
// of an unknown task, since a retry would not help.
func (r *reports) propose(ctx context.Context, batch []state.Command) int {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	results, _ := r.backend.Propose(ctx, "node:"+string(r.node), batch...)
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
