package cli

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// ListKnownEndpoints answers as a node that follows gossip. Outside a cluster, it answers as an older daemon.
func (f *fake) ListKnownEndpoints(ctx context.Context, r *pb.ListKnownEndpointsRequest) (*pb.ListKnownEndpointsResponse, error) {
	if f.cluster == nil {
		return f.UnimplementedLocalServer.ListKnownEndpoints(ctx, r)
	}
	const task = "ttttttttttttttttttttttttt"
	known := &pb.ListKnownEndpointsResponse{
		Networks: []string{"app", "idle"}, AssignmentsRevision: 171, FollowedRevision: 184, TablesRevision: 184, TablesManager: "n1",
		Endpoints: []*pb.KnownEndpoint{{
			Id: "aaaaaaaaaaaaaaaaaaaaaaaaa", Name: "box", Task: "bbbbbbbbbbbbbbbbbbbbbbbbb", Network: "app", Node: "n3",
			Addresses: []string{"10.0.1.7"}, Mac: "02:42:0a:00:01:07", Vtep: "192.0.2.3", State: "given-up", Source: "session",
			NetworkInUse: true,
		}, {
			Id: "eeeeeeeeeeeeeeeeeeeeeeeee", Name: "web.1." + task, Task: task, Service: "web", Network: "idle", Node: "n2",
			Addresses: []string{"10.0.2.12", "fd00::c"}, Mac: "02:42:0a:00:02:0c", Vtep: "192.0.2.2", State: "ready", Source: "gossip",
			Ports: []*pb.PortSpec{
				{Target: 80, Published: 8080},
				{Target: 53, Published: 53, Protocol: pb.Protocol_PROTOCOL_UDP, Mode: pb.PublishMode_PUBLISH_MODE_HOST, HostIp: []byte{192, 0, 2, 2}},
			},
		}},
	}
	if r.GetNetwork() == "" {
		return known, nil
	}
	if !slices.Contains(known.Networks, r.GetNetwork()) {
		return nil, status.Error(codes.NotFound, "no such network")
	}
	known.Endpoints = slices.DeleteFunc(known.Endpoints, func(e *pb.KnownEndpoint) bool { return e.Network != r.GetNetwork() })
	return known, nil
}

func TestRowsFoldRangesOfPorts(t *testing.T) {
	var endpoint pb.KnownEndpoint
	var task taskInfo
	for i := range uint16(1000) { // the ranges alternate, as in a stack's service
		for _, protocol := range []model.Protocol{model.TCP, model.UDP} {
			p := model.PortSpec{Published: 10000 + i, Target: 20000 + i, Protocol: protocol, Mode: model.PublishHost}
			endpoint.Ports = append(endpoint.Ports, wire.PortSpecToProto(p))
			task.Ports = append(task.Ports, p)
		}
	}
	endpoint.Ports = append(endpoint.Ports, &pb.PortSpec{Published: 11000, Target: 21000})
	for _, c := range []struct{ got, want string }{
		{endpointRowOf(&endpoint, false).Ports,
			"10000-10999->20000-20999/tcp (host), 10000-10999->20000-20999/udp (host), 11000->21000/tcp (ingress)"},
		{task.row(false).Ports, "*:10000-10999->20000-20999/tcp,*:10000-10999->20000-20999/udp"},
	} {
		if c.got != c.want {
			t.Errorf("got %d characters: %.200s, want %s", len(c.got), c.got, c.want)
		}
	}
}
