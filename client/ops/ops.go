// Package ops has the operations that clients of the gRPC API share: reading, creating and changing objects, and
// waiting for services. It prints nothing. Warnings are results, and progress goes to callbacks.
package ops

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Client runs operations against a node's daemon, or against managers elsewhere.
type Client struct {
	// Dial returns the connection. It is called for each request, so it must keep the connection.
	Dial func(context.Context) (grpc.ClientConnInterface, error)
	// Remote is nil if Dial leads to a node's own daemon. Otherwise it is the error of operations that need one.
	Remote error
	// Unrelayed undoes --node, if that sends the requests for a daemon to another node. It may be nil.
	Unrelayed func(context.Context) (context.Context, Client)
	// Logins returns the login for a registry that a service is to get, as for --with-registry-auth. It may be nil.
	Logins func(ctx context.Context, registry string) (model.Login, error)
	// Retrying gets a line when a request has failed and will be repeated. It may be nil, or be called concurrently.
	Retrying func(line string)
	// Timeout is the time without progress after which a wait fails. 0 means DefaultTimeout, and gives a running job more.
	Timeout time.Duration
	// Companions, MoreMayFollow and InDeploy are those of pb.CreateServiceRequest.
	Companions    []*pb.ServiceSpec
	MoreMayFollow bool
	InDeploy      bool
	// GeneratesName lets CreateService choose the name of the service.
	GeneratesName bool
	// OpensPorts is that of pb.UpdateServiceRequest, for a command that names each port that it changes.
	OpensPorts bool
}

func (c Client) control(ctx context.Context) (pb.ControlClient, error) {
	conn, err := c.Dial(ctx)
	return pb.NewControlClient(conn), err
}

func (c Client) nodeConn(ctx context.Context) (grpc.ClientConnInterface, error) {
	if c.Remote != nil {
		return nil, c.Remote
	}
	return c.Dial(ctx)
}

// Local returns the API that only a node's own daemon offers. The sandboxes of a node are only known there.
func (c Client) Local(ctx context.Context) (pb.LocalClient, error) {
	conn, err := c.nodeConn(ctx)
	return pb.NewLocalClient(conn), err
}

func (c Client) info(ctx context.Context) (*pb.InfoResponse, error) {
	local, err := c.Local(ctx)
	if err != nil {
		return nil, err
	}
	return local.Info(ctx, &pb.InfoRequest{})
}
