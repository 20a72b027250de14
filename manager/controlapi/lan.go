package controlapi

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	maxSetAside = 1024
	// allocationWait bounds the wait for the subnets of a network that was just created.
	allocationWait = 10 * time.Second
)

// setAside keeps addresses for the services that a client is about to store.
func (s *Server) setAside(ctx context.Context, ref string, c model.SubnetChange) (*pb.Network, error) {
	changesSubnets := len(c.Add) > 0 || len(c.Remove) > 0 || c.AddFreeIPv6 > 0
	if changesSubnets || len(c.SetAside) > maxSetAside {
		return nil, status.Errorf(codes.InvalidArgument,
			"set_aside takes at most %d addresses, and no change of subnets beside them", maxSetAside)
	}
	_, n, err := lookUp(ctx, s, (*state.State).FindNetwork, ref)
	if err != nil {
		return nil, err
	}
	s.awaitSubnets(ctx, n.ID)
	if _, _, err := s.write(ctx, state.ChangeSubnets{ID: n.ID, SetAside: c.SetAside}); err != nil {
		return nil, err
	}
	return wire.NetworkToProto(n), nil
}

func (s *Server) awaitSubnets(ctx context.Context, id model.NetworkID) {
	s.awaitState(ctx, allocationWait, func(v *state.State) bool {
		n, exists := v.Network(id)
		return !exists || n.Allocated()
	})
}

// lanWarnings names the risks that a service takes on a macvlan network.
func lanWarnings(v *state.State, s model.ServiceSpec) (warnings []string) {
	if len(v.LANs(s.Networks)) == 0 {
		return nil
	}
	switch loss := s.Task.NodeLoss; {
	case loss.Implied:
		warnings = append(warnings, fmt.Sprintf("service %s stops after %s without a quorum of managers, so that its "+
			"LAN address can move safely: with on-node-loss wait, it keeps running and waits for a lost node",
			s.Name, loss.FenceAfter))
	case loss.Action == model.NodeLossReplace && s.KeepsAddresses():
		warnings = append(warnings, "two tasks of service "+s.Name+" may have the same LAN address when a lost node "+
			"returns: on-node-loss fence prevents that")
	}
	netAdmin := s.Task.Privileges.Capabilities(0)&model.CapabilitySet([]string{"CAP_NET_ADMIN"}) != 0
	ownRoutes := netAdmin || s.Task.HostAccess().Privileged
	if ownRoutes && len(s.Ports) > 0 {
		warnings = append(warnings, "clients on the LAN of service "+s.Name+" must use its address there: "+
			"with NET_ADMIN, its replies to them bypass the published ports")
	}
	return warnings
}

// dropAddressesToScale lets a stack's service grow in spite of an ipv4_address on an overlay, which Swarm ignores.
func dropAddressesToScale(v *state.State, s *model.ServiceSpec, was model.ServiceSpec) (warnings []string) {
	grows := s.Replicas > 1 && was.ChoosesAddresses()
	if !grows || s.Labels[dnsnames.LabelStack] == "" || len(v.LANs(s.Networks)) > 0 {
		return nil
	}
	for i, a := range s.Networks {
		for _, addr := range a.ChosenAddrs {
			warnings = append(warnings, fmt.Sprintf("address %s is for one task, so the task of %s is replaced "+
				"without it: let clients connect to the service's name", addr, s.Name))
		}
		s.Networks[i].ChosenAddrs = nil
	}
	return warnings
}
