package dockerapi

import (
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// nodeAPI is the gRPC API of the node.
type nodeAPI struct {
	pb.LocalClient
	pb.ImagesClient
}

func nodeRoutes() []route {
	return []route{
		{"GET /distribution/{ref...}", onNode((*call).inspectDistribution)},
		{"POST /auth", onNode((*call).checkLogin)},
	}
}

func onNode(serve func(*call, nodeAPI) error) func(*call) error {
	return func(c *call) error {
		conn, err := c.conn()
		if err != nil {
			return err
		}
		return serve(c, nodeAPI{pb.NewLocalClient(conn), pb.NewImagesClient(conn)})
	}
}

// conflict gives Docker's status to a refusal for the state of an object.
func conflict(err error) error {
	if status.Code(err) == codes.FailedPrecondition {
		return fail(http.StatusConflict, "%s", ops.Message(err))
	}
	return err
}

// accepted waits until the daemon has accepted a stream, or has ended it. io.EOF means that it has no messages.
func accepted(stream grpc.ClientStream) error {
	if header, err := stream.Header(); header != nil || err != nil {
		return err
	}
	return stream.RecvMsg(nil)
}
