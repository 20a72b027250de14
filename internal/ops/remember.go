package ops

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// RememberingCluster returns a client that asks only once for the cluster's feature level and settings. It is for
// a command that changes many objects, and not the cluster itself.
func (c Client) RememberingCluster() Client {
	memory, dial := &clusterMemory{}, c.Dial
	c.Dial = func(ctx context.Context) (grpc.ClientConnInterface, error) {
		conn, err := dial(ctx)
		return rememberingConn{conn, memory}, err
	}
	return c
}

type clusterMemory struct {
	mu      sync.Mutex
	cluster *pb.Cluster
}

type rememberingConn struct {
	grpc.ClientConnInterface
	*clusterMemory
}

func (c rememberingConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	if method != pb.Control_GetCluster_FullMethodName {
		return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster == nil {
		cluster := &pb.Cluster{}
		if err := c.ClientConnInterface.Invoke(ctx, method, in, cluster, opts...); err != nil {
			return err
		}
		c.cluster = cluster
	}
	proto.Merge(out.(*pb.Cluster), c.cluster)
	return nil
}
