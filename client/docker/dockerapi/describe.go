package dockerapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Describe returns an object as the API shows it, for `swarmnet inspect`. It reads the objects that this one refers to.
// It returns nil for a kind that Docker does not have.
func Describe(ctx context.Context, client ops.Client, object any) (any, error) {
	req := &http.Request{URL: &url.URL{RawQuery: "insertDefaults=1&status=1"}}
	c := &call{req: req, ctx: ctx, ops: client, minor: newestMinor}
	conn, err := c.conn()
	if err != nil {
		return nil, err
	}
	control := pb.NewControlClient(conn)
	switch o := object.(type) {
	case ops.Sandbox:
		b, err := boxFrom(o.Message)
		if err != nil {
			return nil, err
		}
		return c.showContainer(nodeAPI{pb.NewLocalClient(conn), pb.NewImagesClient(conn)}, b)
	case ops.Service:
		shown, err := c.showServices(control, o)
		if err != nil {
			return nil, err
		}
		return shown[0], nil
	case ops.TaskDetail:
		return c.showOneTask(control, o)
	case ops.Node:
		return c.showOneNode(o.ID)
	case ops.NetworkDetail:
		return dockerspec.NetworkToDocker(o.Network), nil
	case ops.NetworkSummary:
		return dockerspec.NetworkToDocker(o.Network), nil
	case model.Secret:
		return showSecret(o), nil
	case *pb.Volume:
		return volumeTo(o), nil
	}
	return nil, nil
}
