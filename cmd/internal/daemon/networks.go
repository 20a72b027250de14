package daemon

import (
	"context"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (s *localServer) CreateNetwork(ctx context.Context, req *pb.CreateNetworkRequest) (*pb.Network, error) {
	spec, err := wire.NetworkSpecFromProto(req.GetSpec())
	if err != nil {
		return nil, badRequest(err)
	}
	env, _, err := s.d.localEnv(ctx)
	if err != nil {
		return nil, err
	}
	env = s.d.withSubnetHints(env)
	// Load the plugins' configuration in a dry run before updateState, because plugins may be slow.
	id := model.NetworkID(model.NewID())
	_, made, err := s.d.local.Read().CreateNetwork(id, spec, env)
	if err != nil {
		return nil, refusalToStatus(err)
	}
	env.Conf = func(model.NetworkSpec) (string, error) { return made.Conf, nil }
	_, err = s.updateState(ctx, func(st local.State) (next local.State, err error) {
		next, made, err = st.CreateNetwork(id, spec, env)
		return next, err
	})
	if err != nil {
		return nil, refusalToStatus(err)
	}
	return networkToProto(made), nil
}

// networkToProto omits the VNI. On a node-local network, it is the number of a bridge and only valid on this node.
func networkToProto(n local.Network) *pb.Network {
	n.VNI = 0
	return wire.NetworkToProto(n.Network)
}

func (s *localServer) ListNetworks(context.Context, *pb.ListNetworksRequest) (*pb.ListNetworksResponse, error) {
	resp := &pb.ListNetworksResponse{}
	for _, n := range s.d.local.Read().SortedNetworks() {
		resp.Networks = append(resp.Networks, networkToProto(n))
	}
	return resp, nil
}

func (s *localServer) GetNetwork(ctx context.Context, req *pb.ObjectRef) (*pb.Network, error) {
	n, err := s.d.local.Read().Network(req.GetRef())
	if err != nil { // it may be the id of a network of the cluster
		if a, err := s.d.awaitAgent(ctx); err == nil {
			if n, ok := a.Assigned().Networks[model.NetworkID(req.GetRef())]; ok {
				return wire.NetworkToProto(n), nil
			}
		}
		return nil, refusalToStatus(err)
	}
	return networkToProto(n), nil
}

func (s *localServer) RemoveNetwork(ctx context.Context, req *pb.ObjectRef) (*pb.RemoveNetworkResponse, error) {
	_, err := s.updateState(ctx, func(st local.State) (local.State, error) { return st.RemoveNetwork(req.GetRef()) })
	if err != nil {
		return nil, refusalToStatus(err)
	}
	if a, err := s.d.awaitAgent(ctx); err == nil {
		a.PruneParents(ctx) // removes the VLAN device that a macvlan network may leave behind
	}
	return &pb.RemoveNetworkResponse{}, nil
}
