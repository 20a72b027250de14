package dashboard

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/doctor/trace"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// trace answers with the path of a packet from a task.
func (a api) trace(w http.ResponseWriter, r *http.Request) {
	req := &pb.TraceTaskRequest{Task: r.URL.Query().Get("from"), To: r.URL.Query().Get("to")}
	if err := a.checkTarget(r.Context(), req.GetTo()); err != nil {
		reply(w, r, nil, err)
		return
	}
	result, err := a.diagnosis.TraceTask(r.Context(), req)
	reply(w, r, result, err)
}

// checkTarget refuses destinations outside the cluster, so that readers of the page cannot probe other hosts from a
// task. A published port has no host.
func (a api) checkTarget(ctx context.Context, to string) error {
	host, err := trace.TargetHost(to)
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if host == "" {
		return nil
	}
	if ours, err := a.inCluster(ctx, host); ours || err != nil {
		return err
	}
	return status.Errorf(codes.InvalidArgument, "%q is not a service or an address on a network of the cluster: "+
		"for other destinations, run `swarmnet trace` on the task's node", host)
}

func (a api) inCluster(ctx context.Context, host string) (bool, error) {
	addr, err := netip.ParseAddr(host)
	if err != nil {
		r, err := a.control.ListServices(ctx, &pb.ListServicesRequest{})
		isHost := func(name string) bool { return strings.EqualFold(name, host) || strings.EqualFold("tasks."+name, host) }
		for _, s := range r.GetServices() {
			hasAlias := func(a *pb.NetworkAttachment) bool { return slices.ContainsFunc(a.GetAliases(), isHost) }
			if isHost(s.GetSpec().GetName()) || slices.ContainsFunc(s.GetSpec().GetNetworks(), hasAlias) {
				return true, nil
			}
		}
		return false, err
	}
	networks, err := ops.ClusterNetworks(ctx, a.control, nil)
	for _, n := range networks {
		for _, sub := range n.Subnets {
			if sub.Prefix.Contains(addr) {
				return true, nil
			}
		}
	}
	return false, err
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
