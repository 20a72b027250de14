package daemon

import (
	"net/netip"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor/trace"
	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Trace follows a packet from a task, a sandbox or an external address to a target. A worker only traces from its own
// node. A manager also finds a task or a service in the cluster, and has the trace run on the task's node.
func (s *localServer) Trace(req *pb.TraceRequest, stream grpc.ServerStreamingServer[pb.TraceStep]) error {
	if req.GetFrom() == "" {
		return status.Error(codes.InvalidArgument, "no source: give a task or a container")
	}
	if err := trace.ParseTarget(req.GetTo()); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	a, err := s.d.awaitAgent(stream.Context())
	if err != nil {
		return err
	}
	from := req.GetFrom()
	// whyUnresolved explains a target's name that is unknown on this node. It stays nil on a worker.
	var whyUnresolved func(name string) string
	if m, managerErr := s.d.manager(); managerErr == nil { // this node is a manager
		host, _ := trace.TargetHost(req.GetTo())
		if _, err := netip.ParseAddr(from); err == nil && m.EntryNode(host).ID != a.Assigned().Self {
			return traceViaManager(m, req, stream)
		}
		t := model.Task{ServiceName: from} // stands for a source that is no task, in WhyUnresolved
		if !isLocalTraceSource(a, from) {
			t, err = m.TraceSource(from)
			runsHere := err == nil && t.Node == a.Assigned().Self && !t.Status.State.Terminal()
			if !runsHere { // the manager traces on the task's node, or reports why it cannot
				return traceViaManager(m, req, stream)
			}
			from = string(t.ID)
		}
		whyUnresolved = func(name string) string { return m.WhyUnresolved(t, name) }
	}
	return a.Trace(stream.Context(), from, req.GetTo(), whyUnresolved, func(st trace.Step) error {
		return stream.Send(&pb.TraceStep{Step: st.Step, Verdict: string(st.Verdict), Found: st.Found, Why: st.Why})
	})
}

// isLocalTraceSource reports whether a trace begins at an external client's address, or at a standalone sandbox of this
// node.
func isLocalTraceSource(a *agent.Agent, from string) bool {
	_, err := netip.ParseAddr(from)
	if err == nil {
		return true
	}
	isService := false
	for _, v := range a.Assigned().Services {
		isService = isService || v.Spec.Name == from
	}
	for _, sb := range a.Sandboxes() {
		// A sandbox on no network of the cluster has no task. The zero Task counts as standalone, too.
		task := a.Assigned().Tasks[sb.ID]
		matchesID := !isService && refs.MeansID(from, sb.ID) // a service's name wins over an id's prefix
		if task.Standalone() && (sb.Spec.Name == from || matchesID) {
			return true
		}
	}
	return false
}

// traceViaManager has the manager run a trace on the node of its task. If the trace cannot begin, the error is sent as
// its first step.
func traceViaManager(m *manager.Manager, req *pb.TraceRequest, stream pb.Local_TraceServer) error {
	r, err := m.DiagnosisServer().TraceTask(stream.Context(), &pb.TraceTaskRequest{Task: req.GetFrom(), To: req.GetTo()})
	if err != nil {
		return stream.Send(&pb.TraceStep{
			Step: "from", Verdict: string(trace.Failed), Found: req.GetFrom(), Why: status.Convert(err).Message(),
		})
	}
	for _, step := range r.GetSteps() {
		if err := stream.Send(step); err != nil {
			return err
		}
	}
	return nil
}
