package daemon

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

type transferServer struct {
	pb.UnimplementedTransferServer
	d *daemon
}

// Dial carries a TCP connection to a port of a running sandbox or task.
func (s transferServer) Dial(stream pb.Transfer_DialServer) error {
	ctx := stream.Context()
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	ref, number, _ := strings.Cut(first.GetTarget(), ":")
	port, err := strconv.ParseUint(number, 10, 16)
	if err != nil {
		return badRequest(fmt.Errorf("%.100q: expected SANDBOX:PORT", first.GetTarget()))
	}
	a, sb, err := (&localServer{d: s.d}).findRunningSandbox(ctx, ref)
	if err != nil {
		return err
	}
	if a.OnHostNetwork(sb.ID) && rpcauth.Rights(ctx).Role != model.AdminFull {
		return status.Errorf(codes.PermissionDenied,
			"%s uses the host's network, which needs the role admin", sb.Spec.Name)
	}
	conn, err := a.DialSandbox(ctx, sb, uint16(port))
	if err != nil {
		return status.Errorf(codes.Unavailable, "port %d of %s: %v", port, sb.Spec.Name, err)
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_ = stream.Send(&pb.Chunk{}) // tells the client that it is connected; Splice notices a failure
	return relay.Splice(conn, stream)
}
