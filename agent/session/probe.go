package session

import (
	"context"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ProbeFunc answers a request for probes.
type ProbeFunc func(context.Context, *pb.ProbeRequest) (*pb.ProbeAnswer, error)

// RequestProbe makes another node send packets to this one. It tries the managers until it finds the one with the
// session of that node.
func (s *Session) RequestProbe(ctx context.Context, req *pb.ProbeRequest) (a *pb.ProbeAnswer, err error) {
	err = s.ask(ctx, callTimeout, func(ctx context.Context, c pb.DispatcherClient) (err error) {
		a, err = c.Probe(ctx, req)
		return err
	})
	return a, err
}
