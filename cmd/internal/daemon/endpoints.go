package daemon

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/doctor/endpointlist"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// ListKnownEndpoints returns the endpoints of the cluster as this node knows them.
func (s *localServer) ListKnownEndpoints(ctx context.Context, req *pb.ListKnownEndpointsRequest) (*pb.ListKnownEndpointsResponse, error) {
	if s.d.currentMember() == nil {
		return nil, status.Error(codes.FailedPrecondition,
			"this node is in no cluster: `swarmnet network inspect NETWORK` shows the containers on a network of its own")
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	known, tablesErr := a.KnownEndpoints()
	if known.Set.Self == "" {
		return nil, status.Error(codes.FailedPrecondition,
			"this node has no assignments from a manager yet: `swarmnet doctor` says why")
	}
	rows, err := endpointlist.List(known, req.GetNetwork())
	if err != nil {
		return nil, s.explainNoNetwork(err, req.GetNetwork(), known)
	}
	tables := a.GossipTables()
	resp := &pb.ListKnownEndpointsResponse{
		Networks: known.NetworkNames(), AssignmentsRevision: tables.Assignments, SessionManager: tables.Session,
		FollowedRevision: tables.Followed, TablesRevision: max(tables.Newest, known.Tables.Revision),
		TablesManager: tables.Publisher,
	}
	if tablesErr != nil {
		resp.TablesError = printable(tablesErr.Error())
	}
	for _, r := range rows {
		resp.Endpoints = append(resp.Endpoints, knownEndpointToProto(r))
	}
	return resp, nil
}

// explainNoNetwork returns the status for an error of endpointlist.List.
func (s *localServer) explainNoNetwork(err error, ref string, known endpointlist.Input) error {
	if errors.Is(err, endpointlist.ErrAmbiguous) {
		return status.Errorf(codes.InvalidArgument, "%v: give more of the id", err)
	}
	for _, n := range s.d.local.Read().Networks {
		if n.Spec.Name == ref || string(n.ID) == ref {
			return status.Errorf(codes.InvalidArgument,
				"network %s exists only on this node: `swarmnet network inspect %[1]s` shows its containers", n.Spec.Name)
		}
	}
	const maxListedNames = 10
	names := known.NetworkNames()
	if len(names) == 0 || len(names) > maxListedNames {
		return status.Errorf(codes.NotFound, "%v: omit it to list the endpoints of all networks", err)
	}
	return status.Errorf(codes.NotFound, "%v: it knows %s", err, strings.Join(names, ", "))
}

func knownEndpointToProto(r endpointlist.Row) *pb.KnownEndpoint {
	m := &pb.KnownEndpoint{
		Id: string(r.ID), Name: r.TaskName, Task: string(r.Task), Service: r.ServiceName, Network: r.NetworkName,
		Mac: r.MAC.String(), Node: r.NodeName, State: string(r.Shown), Source: string(r.Source), NetworkInUse: r.NetworkInUse,
	}
	for _, p := range r.Addrs {
		m.Addresses = append(m.Addresses, p.Addr().String())
	}
	if r.VTEP.IsValid() {
		m.Vtep = r.VTEP.String()
	}
	for _, p := range r.Ports {
		m.Ports = append(m.Ports, wire.PortSpecToProto(p))
	}
	return m
}
