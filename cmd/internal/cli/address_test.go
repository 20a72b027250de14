package cli

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// fakeAddress returns the address "front", which node n1 holds.
func fakeAddress() *pb.FloatingAddress {
	return &pb.FloatingAddress{
		Id: "ffffffffffff0000000000000", Meta: &pb.Meta{Updated: 7},
		Spec: &pb.FloatingSpec{
			Name: "front", Ips: [][]byte{{192, 0, 2, 100}}, Constraints: []string{"node.role==manager"},
		},
		Reports: []*pb.FloatingReport{
			{Node: "a", NodeName: "n1", Interface: "eth0", Since: fakeSecret(0).GetMeta().GetCreatedAt()},
		},
	}
}

func (f *fakeCluster) ListFloatingAddresses(context.Context, *pb.ListFloatingAddressesRequest,
) (*pb.ListFloatingAddressesResponse, error) {
	taken := &pb.FloatingAddress{
		Id: "gggggggggggg0000000000000", Spec: &pb.FloatingSpec{Name: "back", Ips: [][]byte{{192, 0, 2, 101}}},
		Reports: []*pb.FloatingReport{{NodeName: "n2", Problem: "another host answers"}},
	}
	return &pb.ListFloatingAddressesResponse{Addresses: []*pb.FloatingAddress{fakeAddress(), taken}}, f.err
}

func (f *fakeCluster) GetFloatingAddress(_ context.Context, req *pb.ObjectRef) (*pb.FloatingAddress, error) {
	if a := fakeAddress(); req.GetRef() == "front" || req.GetRef() == a.GetId() {
		return a, f.err
	}
	return nil, status.Errorf(codes.NotFound, "address %s does not exist", req.GetRef())
}

func (f *fakeCluster) CreateFloatingAddress(_ context.Context, req *pb.CreateFloatingAddressRequest,
) (*pb.FloatingAddress, error) {
	f.note("CreateFloatingAddress", req)
	return fakeAddress(), f.err
}

func (f *fakeCluster) UpdateFloatingAddress(_ context.Context, req *pb.UpdateFloatingAddressRequest,
) (*pb.FloatingAddress, error) {
	f.note("UpdateFloatingAddress", req)
	return fakeAddress(), f.err
}

func (f *fakeCluster) MoveFloatingAddress(_ context.Context, req *pb.MoveFloatingAddressRequest,
) (*pb.FloatingAddress, error) {
	f.note("MoveFloatingAddress", req)
	return fakeAddress(), f.err
}
