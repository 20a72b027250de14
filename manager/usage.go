package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// usageLimits let all nodes measure at once, because their answers are small.
var usageLimits = fanout.Limits{Timeout: 5 * time.Second, Retry: fanout.Briefly}

func (s diagnosisServer) ListUsage(ctx context.Context, req *pb.ListUsageRequest) (*pb.ListUsageResponse, error) {
	ask, done := s.m.askNodes()
	defer done()
	measure := func(ctx context.Context, n model.Node) (*pb.NodeUsage, error) {
		if n.Status.State != model.NodeReady {
			return nil, fmt.Errorf("the node is %s", n.Status.State)
		}
		a, err := ask(ctx, n, &pb.Question{What: &pb.Question_Usage{Usage: req}})
		return a.GetUsage(), err
	}
	out := &pb.ListUsageResponse{}
	nodes := slices.Collect(s.m.View().Nodes())
	fanout.Ask(ctx, s.m.View, nodes, usageLimits, measure, func(n model.Node, u *pb.NodeUsage, err error) {
		u = cmp.Or(u, &pb.NodeUsage{})
		u.Node = string(n.ID)
		u.Error = status.Convert(err).Message()
		out.Nodes = append(out.Nodes, u)
	})
	return out, nil
}
