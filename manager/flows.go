package manager

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"go4.org/netipx"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/doctor/flows"
	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/tally"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// flowsTimeout limits the wait for a node.
	flowsTimeout = 5 * time.Second
	// flowsPause is the time between two rounds of WatchFlows.
	flowsPause = time.Second
	// flowsAtOnce bounds the answers that are in memory.
	flowsAtOnce = 64
)

// flowReader asks all nodes for their flows. Each further round returns only new connections.
type flowReader struct {
	req     *pb.ListFlowsRequest
	query   flows.Query
	ask     askFunc
	begin   time.Time
	cursors map[model.NodeID]int64
	// skipPast makes a round get only cursors and gaps.
	skipPast bool
	subnets  []string // see overlaySubnets
}

// newFlowReader checks a request. since is the default for its field.
func newFlowReader(req *pb.ListFlowsRequest, since time.Duration, ask askFunc) (*flowReader, error) {
	query, err := flows.Parse(req)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if req.GetSince() != nil {
		since = min(req.GetSince().AsDuration(), tally.Window)
	}
	return &flowReader{req, query, ask, time.Now().Add(-since), map[model.NodeID]int64{}, false, nil}, nil
}

func (r *flowReader) round(ctx context.Context, view func() *state.State) *pb.FlowReport {
	var sum flows.Sum
	r.subnets = overlaySubnets(view())
	next := maps.Clone(r.cursors) // askNode reads the old ones meanwhile
	nodes, bounds := slices.Collect(view().Nodes()), fanout.Limits{AtOnce: flowsAtOnce, Retry: fanout.Briefly}
	fanout.Ask(ctx, view, nodes, bounds, r.askNode, func(n model.Node, a *pb.FlowsAnswer, err error) {
		if err != nil {
			sum.Gap(fmt.Sprintf("node %s has not answered: %s", n.Name(), status.Convert(err).Message()))
			return
		}
		sum.Add(n.Name(), a.GetReport())
		next[n.ID] = a.GetCursor()
	})
	r.cursors = next
	report := sum.Report(r.query)
	if report.GetTruncated() {
		report.Gaps = append(report.Gaps, fmt.Sprintf("there are more flows than these %d, and their numbers may be "+
			"too low: use a filter or a higher limit", len(report.GetFlows())))
	}
	return report
}

// overlaySubnets returns the ranges of the overlay networks, less those in which nodes have routes to other hosts.
func overlaySubnets(v *state.State) (out []string) {
	var b netipx.IPSetBuilder
	for n := range v.Shared().Networks() {
		for _, sub := range n.Subnets {
			if !n.Spec.LAN {
				b.AddPrefix(sub.Prefix)
			}
		}
	}
	for n := range v.Shared().Nodes() {
		for _, route := range n.Description.Routes {
			b.RemovePrefix(route)
		}
	}
	set, _ := b.IPSet() // invalid prefixes are left out
	for _, p := range set.Prefixes() {
		out = append(out, p.String())
	}
	return out
}

func (r *flowReader) askNode(ctx context.Context, n model.Node) (*pb.FlowsAnswer, error) {
	if n.Status.State != model.NodeReady {
		return nil, fmt.Errorf("it is %s", n.Status.State)
	}
	limited, cancel := context.WithTimeout(ctx, flowsTimeout)
	defer cancel()
	q := &pb.FlowsQuestion{Request: proto.CloneOf(r.req), Cursor: r.cursors[n.ID], Outcomes: true, Subnets: r.subnets}
	q.Request.Since = nil
	if q.Cursor == 0 {
		q.Request.Since = durationpb.New(time.Since(r.begin))
	}
	if r.skipPast {
		q.Cursor = math.MaxInt64
	}
	a, err := r.ask(limited, n, &pb.Question{What: &pb.Question_Flows{Flows: q}})
	if status.Code(err) == codes.DeadlineExceeded {
		err = fmt.Errorf("%s have passed; see `swarmnet doctor`", flowsTimeout)
	}
	return a.GetFlows(), err
}

func (s diagnosisServer) ListFlows(ctx context.Context, req *pb.ListFlowsRequest) (*pb.FlowReport, error) {
	ask, done := s.m.askNodes()
	defer done()
	req, notes := filterByOwners(s.m.View(), req)
	r, err := newFlowReader(req, tally.Window, ask)
	if err != nil {
		return nil, err
	}
	report := r.round(ctx, s.m.View)
	report.Gaps = append(report.Gaps, notes...)
	return report, nil
}

func (s diagnosisServer) WatchFlows(req *pb.ListFlowsRequest, stream pb.Diagnosis_WatchFlowsServer) error {
	ask, done := s.m.askNodes()
	defer done()
	req, notes := filterByOwners(s.m.View(), req)
	r, err := newFlowReader(req, 0, ask)
	if err != nil {
		return err
	}
	ctx := stream.Context()
	r.skipPast = req.GetSince() == nil
	for last := (*pb.FlowReport)(nil); ctx.Err() == nil; wait(ctx, nil, flowsPause) {
		report := r.round(ctx, s.m.View)
		report.Gaps = append(report.Gaps, notes...)
		r.skipPast = false
		if last != nil && len(report.GetFlows()) == 0 && slices.Equal(report.GetGaps(), last.GetGaps()) {
			continue
		}
		if err := stream.Send(report); err != nil {
			return err
		}
		last = report
	}
	return status.FromContextError(ctx.Err()).Err()
}
