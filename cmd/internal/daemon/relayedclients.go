package daemon

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// registerNodeAPI registers the services that clients also reach through a manager.
func (d *daemon) registerNodeAPI(s *grpc.Server) {
	pb.RegisterLocalServer(s, &localServer{d: d})
	pb.RegisterImagesServer(s, imagesServer{d: d})
	pb.RegisterTransferServer(s, transferServer{d: d})
}

// callBack handles the node RPC with which a manager relays one of its clients to this node. It opens a stream to that
// manager, and serves the node's API on it in the background. The stream has its own TCP connection, so that heartbeats
// do not queue behind a transfer.
func (m *member) callBack(ctx context.Context, q *pb.CallBackQuestion) error {
	rights, err := wire.AdminRightsFromProto(q)
	if err != nil {
		return err
	}
	conn, err := m.dialForClientStream(q.GetManager())
	if err != nil {
		return err
	}
	streamCtx, endStream := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		select {
		case <-m.ended:
		case <-streamCtx.Done():
		}
		conn.Close()
	}()
	stream, err := pb.NewRelayClient(conn).CallBack(streamCtx)
	if err == nil {
		_, err = relay.Greet(stream, q.GetId())
	}
	if err != nil {
		endStream()
		// The manager reports this error, so "it" is this node.
		return fmt.Errorf("it cannot connect to the manager at %s: %s", q.GetManager(), status.Convert(err).Message())
	}
	// For an admin, Node is the name in its certificate, and Record the id of that certificate. A client of the
	// manager's own socket is Local. It has no certificate, and so no name. From is the client's IP address, or its
	// user on that socket.
	client := ca.Peer{
		Subject: ca.Subject{Kind: ca.KindAdmin, Node: model.NodeID(q.GetName()), Record: q.GetCert()},
		Local:   q.GetName() == "", Until: q.GetUntil().AsTime(), From: q.GetFrom(),
	}
	// The guard asks fixedRights only about clients with a certificate. A Local one has the rights of its socket.
	switch {
	case q.GetObserver():
		client.Access = ca.SocketObserver
	case client.Local && rights.Role != model.AdminFull:
		client.Access = ca.SocketReadOnly
	}
	go relay.Serve(m.d.relayedServer(client, rights), stream, endStream)
	return nil
}

// relayedServer returns a server that attributes all calls to client, whatever their headers say.
func (d *daemon) relayedServer(client ca.Peer, rights model.AdminRights) *grpc.Server {
	guard := rpcauth.Guard{Rules: rpcauth.API(), Admins: fixedRights(rights), Audit: d.auditCalls(), Veto: d.vetoRelayed}
	identify := grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) {
		return peer.NewContext(ctx, &peer.Peer{AuthInfo: ca.AuthInfo{Peer: client}}), nil
	})
	s := relay.NewServer(d.serverOptions(guard, identify)...)
	d.registerNodeAPI(s)
	return s
}

// fixedRights implements rpcauth.Admins for a relayed client. They never change, because the manager ends the stream
// when the client's certificate stops being valid.
type fixedRights model.AdminRights

func (r fixedRights) RightsOf(context.Context, ca.Peer) (model.AdminRights, error) {
	return model.AdminRights(r), nil
}

func (fixedRights) Changed() <-chan struct{} { return nil }

// socketOnlyMethods are refused to relayed clients. They would cut their own connection, or are meant for programs on
// the host.
var socketOnlyMethods = []string{
	pb.Local_Init_FullMethodName, pb.Local_JoinCluster_FullMethodName, pb.Local_Leave_FullMethodName,
	pb.Local_AdoptSandbox_FullMethodName, pb.Local_ReleaseSandbox_FullMethodName,
}

// vetoRelayed returns an error if a relayed client may not call a method.
func (d *daemon) vetoRelayed(method string) error {
	if slices.Contains(socketOnlyMethods, method) {
		return status.Errorf(codes.PermissionDenied, "node %s accepts this only on its socket", d.cfg.Hostname)
	}
	return d.vetoRemote(method)
}
