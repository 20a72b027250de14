package manager

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// maxRelayed limits the connections to nodes that a manager carries at a time.
	maxRelayed = 2048
	// sessionGap is the time that a call waits for a node's next session. A healthy agent opens a new session whenever
	// its description changes, such as with a new interface on its host.
	sessionGap = 3 * time.Second
)

// RelayServer returns the API that leads to nodes. The daemon also serves it on the local socket.
func (m *Manager) RelayServer() pb.RelayServer { return m.relay }

type relayServer struct {
	pb.UnimplementedRelayServer
	m        *Manager
	room     chan struct{} // has an element for each connection
	expected sync.Map      // a callBack for each callBackKey
	finding  singleflight.Group
	keepers  sync.Map // the model.NodeID that may fetch a spare copy, by image
	permits  imagePermits
}

type callBackKey struct {
	node model.NodeID
	id   string
}

type callBack struct {
	arrived chan relay.Stream
	ended   <-chan struct{}
}

func (s *relayServer) Connect(client pb.Relay_ConnectServer) error {
	first, err := client.Recv()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(client.Context())
	defer cancel(nil)
	n, err := s.findNode(first.GetTarget())
	if err != nil {
		return err
	}
	node, err := s.call(ctx, n)
	if err == nil {
		err = client.Send(&pb.Chunk{Target: string(n.ID)})
	}
	if err != nil {
		return err
	}
	go func() { cancel(relay.Copy(node.Send, client.Recv)) }()
	go func() { cancel(relay.Copy(client.Send, node.Recv)) }()
	<-ctx.Done()
	return relay.ErrLost
}

func (s *relayServer) findNode(ref string) (model.Node, error) {
	if ref == "self" {
		ref = string(s.m.cfg.Identity.NodeID())
	}
	n, r := s.m.View().FindNode(ref)
	return n, controlapi.Rejection(state.Result{Err: r})
}

// reserve counts a connection against maxRelayed until ctx ends.
func (s *relayServer) reserve(ctx context.Context) error {
	select {
	case s.room <- struct{}{}:
		context.AfterFunc(ctx, func() { <-s.room })
		return nil
	default:
		return status.Errorf(codes.ResourceExhausted, "this manager has %d connections to nodes", maxRelayed)
	}
}

// call returns a stream on which a node serves the caller of ctx until ctx ends. It waits for a node that is between
// two sessions.
func (s *relayServer) call(ctx context.Context, n model.Node) (relay.Stream, error) {
	if err := s.reserve(ctx); err != nil {
		return nil, err
	}
	waiting, stop := context.WithTimeout(ctx, sessionGap)
	defer stop()
	for {
		changed := s.m.Changed()
		now, member := s.m.View().Node(n.ID)
		if !member {
			return nil, status.Errorf(codes.Unavailable, "node %s has been removed", n.Name())
		}
		stream, err := s.callOnce(ctx, now)
		mayReturn := status.Code(err) == codes.Unavailable && now.Status.State != model.NodeDown
		if !mayReturn || waiting.Err() != nil {
			return stream, err
		}
		select {
		case <-changed:
		case <-waiting.Done():
			return nil, err
		}
	}
}

func (s *relayServer) callOnce(ctx context.Context, n model.Node) (relay.Stream, error) {
	if n.Status.State != model.NodeReady {
		return nil, status.Errorf(codes.Unavailable, "node %s is %s", n.Name(), n.Status.State)
	}
	q := s.question(ctx, n)
	key, back := callBackKey{n.ID, q.Id}, callBack{make(chan relay.Stream, 1), ctx.Done()}
	s.expected.Store(key, back)
	ask, done := s.m.askNodes()
	defer done()
	_, err := ask(ctx, n, &pb.Question{What: &pb.Question_CallBack{CallBack: q}})
	if _, missing := s.expected.LoadAndDelete(key); missing || err != nil { // it answers after it has called back
		why := status.Convert(err).Message()
		return nil, status.Errorf(codes.Unavailable, "cannot reach node %s: %s", n.Name(), why)
	}
	return <-back.arrived, nil
}

// question describes the caller of ctx for a node.
func (s *relayServer) question(ctx context.Context, n model.Node) *pb.CallBackQuestion {
	p := rpcauth.Peer(ctx)
	self, _ := s.m.View().Node(s.m.cfg.Identity.NodeID())
	q := &pb.CallBackQuestion{
		Id: rand.Text(), Manager: s.m.cfg.AdvertiseAddr,
		From: p.From + " via " + self.Name(), Observer: p.Access == ca.SocketObserver,
	}
	rights := rpcauth.Rights(ctx)
	if n.Description.FeatureLevel < model.StackScopeLevel { // it would refuse the role, so the holder can only read there
		rights.Scope = nil
	}
	if p.IsNode() { // the manager makes the calls itself
		rights.Role, q.From = model.AdminFull, p.Actor()+" via "+self.Name()
	} else if !p.Local {
		q.Name, q.Cert, q.Until = string(p.Node), p.Record, timestamppb.New(p.Until)
	}
	q.Role, q.Scope = wire.AdminRightsToProto(rights)
	return q
}

// dial returns a connection to a node's API, with the rights of the caller of ctx.
func (s *relayServer) dial(ctx context.Context, id model.NodeID) (*relay.Node, error) {
	n, err := s.findNode(string(id))
	if err != nil {
		return nil, err
	}
	ctx, end := context.WithCancel(ctx)
	stream, err := s.call(ctx, n)
	if err != nil {
		end()
		return nil, err
	}
	return relay.Over(stream, string(id), end)
}

func (s *relayServer) CallBack(stream pb.Relay_CallBackServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	entry, ok := s.expected.LoadAndDelete(callBackKey{rpcauth.Peer(stream.Context()).Node, first.GetTarget()})
	if !ok {
		return status.Error(codes.NotFound, "nobody waits for this node")
	}
	back := entry.(callBack)
	err = stream.Send(&pb.Chunk{})
	back.arrived <- stream
	select {
	case <-back.ended:
	case <-stream.Context().Done():
	}
	return err
}
