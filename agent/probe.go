package agent

import (
	"context"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// PingGossip sends one gossip probe to a node over UDP.
func (a *Agent) PingGossip(n model.Node) error {
	return a.parts.gossip.Ping(n.ID, overlay.GossipAddr(n))
}

// RequestProbe makes another node send packets to this one.
func (a *Agent) RequestProbe(ctx context.Context, req *pb.ProbeRequest) (*pb.ProbeAnswer, error) {
	return a.session.RequestProbe(ctx, req)
}
