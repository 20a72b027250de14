package agent

import (
	"context"
	"errors"
	"net/netip"

	"github.com/swarmnet/swarmnet/doctor/trace"
	tracekernel "github.com/swarmnet/swarmnet/doctor/trace/kernel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// FailingTargets returns the names and addresses that the tasks of a node keep failing to reach.
func FailingTargets(ctx context.Context, a *Agent) []*pb.FailingTarget {
	return a.parts.flows.Failing(ctx, targetTracer{a}.failedStep)
}

// targetTracer checks whether a destination still fails.
type targetTracer struct{ a *Agent }

// errNameResolved ends the trace of a name before it connects.
var errNameResolved = errors.New("the name has been looked up")

// failedStep is a flowloop.Tracer. It traces from a task to a name or an address, and returns the step that fails, or
// nil. The steps have the names that `swarmnet trace` prints.
func (t targetTracer) failedStep(ctx context.Context, from model.TaskID, to string) (failed *pb.TraceStep) {
	addr, err := netip.ParseAddrPort(to) // addr is zero for a name
	isName := err != nil
	if addr.Addr().IsLoopback() { // a trace would take it for an address outside
		return t.dial(ctx, from, addr)
	}
	if host, _ := trace.TargetHost(to); isName && host != to { // a trace would not take the whole text as the name
		return &pb.TraceStep{Step: "to", Why: "it is not a host name"}
	}
	// The manager that has asked adds its own knowledge about unknown names later.
	explainUnknownName := func(string) string { return "" }
	// The steps tell the result, so the error is not needed.
	_ = t.a.Trace(ctx, string(from), to, explainUnknownName, func(s trace.Step) error {
		switch {
		case s.Step == "from": // a failure at the source does not count, because the task may just have ended
		case s.Verdict == trace.Failed, isName && s.Verdict == trace.Note:
			// For a name, a note means that the trace has found the task, but the name does not resolve.
			failed = &pb.TraceStep{Step: s.Step, Found: s.Found, Why: s.Why}
		}
		if isName && s.Step == "name" {
			return errNameResolved
		}
		return nil
	})
	if ctx.Err() != nil { // an unfinished trace shows nothing
		return nil
	}
	return failed
}

// dial connects from a task to an address on its own loopback device. Only a refusal counts as a failure.
func (t targetTracer) dial(ctx context.Context, from model.TaskID, to netip.AddrPort) *pb.TraceStep {
	path := func(id model.TaskID) (string, error) { return t.a.parts.sandboxes.Path(string(id)), nil }
	if _, err := (tracekernel.Prober{Stack: path}).Dial(ctx, from, to); errors.Is(err, trace.ErrRefused) {
		return &pb.TraceStep{Step: "probe", Why: err.Error()}
	}
	return nil
}
