package dashboard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/swarmnet/swarmnet/doctor/flows"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// flowsEvery is the least pause between two reads of the flows. Each read asks all nodes.
const flowsEvery = 3 * time.Second

// followFlows reads the flows until ctx ends. After an error, the page keeps the last ones.
func (f *feed) followFlows(ctx context.Context) {
	for {
		start := time.Now()
		r, err := f.api.flows(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			f.lastFlows = r
		}
		t := flowTables(f.lastFlows, err)
		f.update(func() { f.flows = t })
		sleep(ctx, max(flowsEvery, 2*time.Since(start)), nil)
	}
}

var errNoQuorum = errors.New("this manager has no quorum")

// flows reads the flows of the last hour. It fails without a quorum, because the manager then reaches few nodes or
// none, and their flows would replace a complete map.
func (a api) flows(ctx context.Context) (*pb.FlowReport, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	r, err := a.diagnosis.ListFlows(ctx, &pb.ListFlowsRequest{ByService: true})
	if len(r.GetGaps()) == 0 {
		return r, err
	}
	var header metadata.MD
	_, err = a.control.GetCluster(wire.AcceptOld(ctx), &pb.GetClusterRequest{}, grpc.Header(&header))
	if _, isOld := wire.OldAsOf(header); isOld {
		return nil, errNoQuorum
	}
	return r, err
}

func flowTables(r *pb.FlowReport, err error) tables {
	t := tables{}
	t.put("traffic", "self", object{"missing": explain(err), "gaps": append([]string{}, r.GetGaps()...)})
	byID := map[string]object{}
	for _, f := range r.GetFlows() {
		from, to := partyKey(f.GetFrom(), "clients"), partyKey(f.GetTo(), "servers")
		port := fmt.Sprint(f.GetPort(), "/", f.GetProtocol())
		if f.GetTo().GetKind() == flows.Loopback {
			to = from
			port += " on " + f.GetTo().GetName()
		}
		if f.GetVerdict() == flows.Unresolved {
			port = "DNS"
		}
		for verdict, n := range byOutcome(f) {
			id := fmt.Sprint(from, " ", to, " ", port, " ", verdict)
			// Sandboxes of two nodes may have the same name.
			connections, _ := byID[id]["connections"].(uint64)
			last, _ := byID[id]["last"].(int64)
			byID[id] = object{
				"from": from, "to": to, "port": port, "verdict": verdict,
				"connections": connections + n, "last": max(last, f.GetLast().GetSeconds()*1000),
			}
			t.put("flow", id, byID[id])
		}
	}
	return t
}

// byOutcome divides the connections of a flow. Those that were accepted but have failed get their outcome as a verdict.
func byOutcome(f *pb.Flow) map[string]uint64 {
	out := map[string]uint64{f.GetVerdict(): f.GetConnections()}
	if f.GetVerdict() == flows.Accepted {
		failed := min(f.GetResets()+f.GetUnanswered(), f.GetConnections())
		out[flows.Accepted] = max(f.GetConnections()-failed, min(f.GetAnswered(), f.GetConnections()))
		out[flows.Reset] = f.GetResets()
		out[flows.Unanswered] = f.GetUnanswered()
	}
	maps.DeleteFunc(out, func(_ string, n uint64) bool { return n == 0 })
	return out
}

// partyKey returns KIND:NAME. The outside has one name as a client and one as a server, so that it closes no cycle.
func partyKey(p *pb.FlowParty, outside string) string {
	if p.GetKind() == "outside" {
		return "outside:" + outside
	}
	return p.GetKind() + ":" + p.GetName()
}
