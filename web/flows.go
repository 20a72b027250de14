package web

import (
	"context"
	"fmt"
	"time"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// flowsEvery is the least pause between two reads of the flows. Each read asks all nodes.
const flowsEvery = 3 * time.Second

// followFlows reads the flows until ctx ends. After an error, the page keeps the last ones.
func (f *feed) followFlows(ctx context.Context) {
	var last *pb.FlowReport
	for {
		start := time.Now()
		call, cancel := context.WithTimeout(ctx, readTimeout)
		r, err := f.api.diagnosis.ListFlows(call, &pb.ListFlowsRequest{ByService: true})
		if cancel(); ctx.Err() != nil {
			return
		}
		if err == nil {
			last = r
		}
		t := flowTables(last, err)
		f.update(func() { f.flows = t })
		sleep(ctx, max(flowsEvery, 2*time.Since(start)), nil)
	}
}

func flowTables(r *pb.FlowReport, err error) tables {
	t := tables{}
	t.put("traffic", "self", object{"missing": whyMissing(err), "gaps": append([]string{}, r.GetGaps()...)})
	byID := map[string]object{}
	for _, f := range r.GetFlows() {
		from, to := partyKey(f.GetFrom(), "clients"), partyKey(f.GetTo(), "servers")
		port := fmt.Sprint(f.GetPort(), "/", f.GetProtocol())
		id := fmt.Sprint(from, " ", to, " ", port, " ", f.GetVerdict())
		// Sandboxes of two nodes may have the same name.
		connections, _ := byID[id]["connections"].(uint64)
		last, _ := byID[id]["last"].(int64)
		byID[id] = object{
			"from": from, "to": to, "port": port, "verdict": f.GetVerdict(),
			"connections": connections + f.GetConnections(), "last": max(last, f.GetLast().GetSeconds()*1000),
		}
		t.put("flow", id, byID[id])
	}
	return t
}

// partyKey returns KIND:NAME. The outside has one name as a client and one as a server, so that it closes no cycle.
func partyKey(p *pb.FlowParty, outside string) string {
	if p.GetKind() == "outside" {
		return "outside:" + outside
	}
	return p.GetKind() + ":" + p.GetName()
}
