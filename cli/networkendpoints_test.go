package cli

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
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
