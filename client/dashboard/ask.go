package dashboard

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/doctor/trace"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// trace answers with the path of a packet from a task.
func (a api) trace(w http.ResponseWriter, r *http.Request) {
	result, err := a.traceInCluster(r.Context(), r.URL.Query().Get("from"), r.URL.Query().Get("to"))
	reply(w, r, result, err)
}

// traceInCluster refuses destinations outside the cluster, so that readers of the page cannot probe other hosts from a
// task. Only the task's node knows what a name means to it, so a dry run decides.
func (a api) traceInCluster(ctx context.Context, from, to string) (*pb.TraceResult, error) {
	host, err := trace.TargetHost(to)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	isKnown, err := a.isOnNetwork(ctx, host)
	if err != nil {
		return nil, err
	}
	if !isKnown && host != "" { // a published port has no host
		dryRun, err := a.diagnosis.TraceTask(ctx, &pb.TraceTaskRequest{Task: from, To: trace.DryRunTarget(to)})
		if err != nil {
			return nil, err
		}
		switch trace.KindOfTarget(ordered.Map(dryRun.GetSteps(), stepOf)) {
		case trace.Unresolved: // a second lookup might get an external address
			return dryRun, nil
		case trace.Other:
			return nil, status.Errorf(codes.InvalidArgument, "%q is not a service, a task or an address of the cluster: "+
				"for other destinations, run `swarmnet trace`", host)
		case trace.InCluster:
		}
	}
	return a.diagnosis.TraceTask(ctx, &pb.TraceTaskRequest{Task: from, To: to})
}

func stepOf(s *pb.TraceStep) trace.Step {
	return trace.Step{Step: s.GetStep(), Verdict: trace.Verdict(s.GetVerdict()), Found: s.GetFound()}
}

// isOnNetwork reports whether host is an address in a subnet of the cluster.
func (a api) isOnNetwork(ctx context.Context, host string) (bool, error) {
	addr, notAddr := netip.ParseAddr(host)
	if notAddr != nil {
		return false, nil
	}
	networks, err := ops.ClusterNetworks(ctx, a.control, nil)
	return slices.ContainsFunc(networks, func(n ops.Network) bool {
		_, has := n.SubnetOf(addr)
		return has
	}), err
}

// diff answers with the differences between a node's kernel and its desired state, as lines.
func (a api) diff(w http.ResponseWriter, r *http.Request) {
	m, err := a.control.DiffNode(r.Context(), &pb.ObjectRef{Ref: r.URL.Query().Get("node")})
	d, lines := wire.NodeDiffFromProto(m), []string{}
	for _, x := range d.Differences {
		lines = append(lines, x.Part+": "+x.String())
	}
	for _, why := range d.Unknown {
		lines = append(lines, "not compared: "+why)
	}
	for _, f := range d.Failures {
		lines = append(lines, "cannot be repaired: "+f.String())
	}
	reply(w, r, map[string]any{"lines": lines}, err)
}

// reply writes v as JSON, or the error as text.
func reply(w http.ResponseWriter, r *http.Request, v any, err error) {
	switch st := status.Convert(err); st.Code() {
	case codes.OK:
		w.Header().Set("Content-Type", "application/json")
		body := io.Writer(w)
		if z := compress(w, r); z != nil {
			defer z.Close()
			body = z
		}
		json.NewEncoder(body).Encode(v) //nolint:errcheck // the client has gone
	case codes.InvalidArgument, codes.NotFound:
		http.Error(w, st.Message(), http.StatusBadRequest)
	default:
		http.Error(w, st.Message(), http.StatusBadGateway)
	}
}
