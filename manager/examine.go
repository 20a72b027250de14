package manager

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/internal/util/spelling"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/findings"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// These timeouts add up to less than 10 s for a small cluster, and to 3 s for the tasks of one service.
const (
	examineTimeout = 8 * time.Second
	tasksTimeout   = 2 * time.Second
	outputTimeout  = time.Second
	// quorumTimeout is the part of them for catching up with the leader.
	quorumTimeout = 1500 * time.Millisecond
)

func (s diagnosisServer) Examine(ctx context.Context, req *pb.ExamineRequest) (*pb.DoctorResponse, error) {
	m, began := s.m, time.Now()
	if _, ok := m.View().Cluster(); !ok {
		return nil, errStarting
	}
	if !req.GetCached() && m.Leaderless() < quorumTimeout {
		short, cancel := context.WithTimeout(ctx, quorumTimeout)
		_ = m.Linearize(short) // a lost quorum is a finding
		cancel()
	}
	object, err := findObject(m.View(), req)
	if err != nil {
		return nil, err
	}
	var round findings.Round
	switch {
	case req.GetCached():
		round = m.lastRound(pollInterval)
	case req.GetOnlyTasks():
		round = m.checkTasks(ctx, began, model.ServiceID(object.ID))
	case object.Kind == findings.Node:
		round = m.checkNodes(ctx, began, model.NodeID(object.ID))
	default:
		round = m.checkNodes(ctx, began, m.cfg.Identity.NodeID())
	}
	in := m.findingsInput(round)
	service, _ := in.View.Service(model.ServiceID(object.ID))
	var found []findings.Finding
	switch {
	case object.Kind == findings.Node:
		found = in.OfNode(model.NodeID(object.ID))
	case object.Kind == "":
		found = in.All()
	case service.ID == "":
		return nil, status.Errorf(codes.NotFound, "service %s was removed", object.Name)
	case req.GetOnlyTasks():
		found = in.OfTasks(service)
	default:
		found = in.OfService(service)
	}
	return m.response(ctx, in.View, found, !req.GetCached()), nil
}

// findObject returns the service or node of a request, or the zero value if it names none.
func findObject(v *state.State, req *pb.ExamineRequest) (none findings.Object, _ error) {
	ref, kind := req.GetObject(), findings.Kind(req.GetKind())
	if req.GetOnlyTasks() {
		kind = findings.Service
	}
	if ref == "" && kind == "" {
		return none, nil
	}
	service, noService := v.FindService(ref)
	node, noNode := v.FindNode(ref)
	if kind == "" && noService == nil && noNode == nil { // a name precedes the beginning of an id
		switch isService := service.Spec.Name == ref; {
		case isService == (node.Name() == ref):
			return none, status.Errorf(codes.InvalidArgument,
				"%s is a service and a node: write service/%[1]s or node/%[1]s", ref)
		case !isService:
			kind = findings.Node
		}
	}
	switch {
	case kind != "" && kind != findings.Service && kind != findings.Node:
		return none, status.Errorf(codes.InvalidArgument, "kind %q cannot be examined: service and node can", kind)
	case kind != findings.Node && noService == nil:
		return findings.ServiceObject(service), nil
	case kind != findings.Service && noNode == nil:
		return findings.NodeObject(node), nil
	case kind == findings.Service, kind == "" && noService.Code != state.NotFound:
		return none, controlapi.Rejection(state.Result{Err: noService})
	case kind == findings.Node, noNode.Code != state.NotFound:
		return none, controlapi.Rejection(state.Result{Err: noNode})
	}
	for s := range v.Services() {
		if s.Spec.Labels[dnsnames.LabelStack] == ref {
			return none, status.Errorf(codes.NotFound,
				"%s is a stack: name one of its services, such as %s, or nothing to examine all", ref, s.Spec.Name)
		}
	}
	names := serviceNames(v)
	for n := range v.Shared().Nodes() {
		names = append(names, n.Name())
	}
	return none, status.Errorf(codes.NotFound, "no service or node is called %q%s", ref, spelling.Hint(ref, names))
}

func serviceNames(v *state.State) (names []string) {
	for s := range v.Services() {
		names = append(names, s.Spec.Name)
	}
	return names
}

func (m *Manager) findingsInput(round findings.Round) findings.Input {
	in := findings.Input{View: m.View(), Now: time.Now(), Self: m.cfg.Identity.NodeID(), Round: round}
	in.TrustedUnderlay = m.cfg.TrustedUnderlay
	in.Memory = m.Memory()
	in.Witness = m.witness()
	if raft := m.Raft(); raft.Leader == 0 || in.Witness != "" {
		in.NoQuorum, in.Voters = true, map[model.NodeID]bool{}
		for _, p := range raft.Members {
			if p.Voter {
				in.Voters[model.NodeID(p.NodeID)] = p.Active
			}
		}
	}
	return in
}

// response converts findings. If withOutput is set, they quote tasks, and it asks for the last lines of failed ones.
func (m *Manager) response(ctx context.Context, v *state.State, found []findings.Finding, withOutput bool,
) *pb.DoctorResponse {
	ctx, cancel := context.WithTimeout(ctx, outputTimeout)
	defer cancel()
	logs, done := m.NodeLogs()
	defer done()
	var asking panics.WaitGroup
	defer asking.Wait()
	resp := &pb.DoctorResponse{}
	for _, f := range found {
		x := &pb.Finding{Kind: string(f.Kind), Id: f.ID, Name: f.Name,
			Check: f.Check, Verdict: string(f.Verdict), Found: f.Found, Cure: f.Cure}
		resp.Findings = append(resp.Findings, x)
		if withOutput {
			x.Output = f.Output
		}
		if t, ok := v.Task(f.Task); ok && withOutput {
			n, _ := v.Node(t.Node)
			asking.Go(func() {
				q := &pb.LogsQuestion{Task: string(t.ID), Tail: 5, Health: f.Check == "health"}
				a, _ := logs(ctx, n, q) // the finding holds without it
				x.Output = lastLine(a.GetLines())
				if q.Health && strings.HasSuffix(f.Found, x.Output) { // a check without output logs its error
					x.Output = ""
				}
			})
		}
	}
	return resp
}

// lastLine returns the beginning of the last line that is not blank.
func lastLine(lines []*pb.LogChunk) string {
	const longest = 300 // octets
	for _, l := range slices.Backward(lines) {
		if text := bytes.TrimSpace(l.GetData()); len(text) > 0 {
			return strings.ToValidUTF8(string(text[:min(len(text), longest)]), "?")
		}
	}
	return ""
}

// collectFaults adds a series for each object and check with a fault.
func (m *Manager) collectFaults(s *metrics.Scrape) {
	seen := map[[3]string]bool{}
	for _, f := range m.findingsInput(m.lastRound(scrapeInterval)).All() {
		if labels := [3]string{string(f.Kind), f.Name, f.Check}; f.Verdict == doctor.Wrong && !seen[labels] {
			seen[labels] = true
			s.Add(metrics.Fault, 1, labels[:]...)
		}
	}
}
