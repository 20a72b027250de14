package relay

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// window bounds the memory that a call with a slow reader takes.
const window = 1 << 20

// conn is a stream as a net.Conn without deadlines, and a net.Listener that accepts it once.
type conn struct {
	io.Reader
	chunks.Writer
	ended  context.Context // its cause is the failure of the stream
	close  func()
	unused chan net.Conn
}

// newConn wraps a stream. end must make its calls return.
func newConn(s Stream, end func()) *conn {
	ended, fail := context.WithCancelCause(context.Background())
	c := &conn{ended: ended, close: func() { fail(net.ErrClosed); end() }, unused: make(chan net.Conn, 1)}
	c.Reader = readerOf(s, fail)
	c.Writer = func(p []byte) error {
		_ = writerOf(s)(p) // the reader learns of the failure, with its reason
		return ended.Err()
	}
	c.unused <- c
	return c
}

func (c *conn) Accept() (net.Conn, error) {
	select {
	case only := <-c.unused:
		return only, nil
	case <-c.ended.Done():
		return nil, net.ErrClosed
	}
}

func (c *conn) Close() error                   { c.close(); return nil }
func (*conn) Addr() net.Addr                   { return &net.TCPAddr{} }
func (c *conn) LocalAddr() net.Addr            { return c.Addr() }
func (c *conn) RemoteAddr() net.Addr           { return c.Addr() }
func (*conn) SetDeadline(time.Time) error      { return nil }
func (*conn) SetReadDeadline(time.Time) error  { return nil }
func (*conn) SetWriteDeadline(time.Time) error { return nil }

// NewServer returns a server for Serve.
func NewServer(opts ...grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append(opts, grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(window),
		grpc.WriteBufferSize(PartSize))...)
}

// Serve serves the client at the other end of a stream until that ends. end must make the stream's calls return.
func Serve(server *grpc.Server, s Stream, end func()) {
	defer server.Stop()
	_ = server.Serve(newConn(s, end)) // the client is gone
}

// Node is a connection to the API of a node. It does not reconnect.
type Node struct {
	ID     string
	client *grpc.ClientConn
	conn   *conn
}

// Dial connects to a node through a manager. The connection lasts until Close, even if ctx ends.
func Dial(ctx context.Context, manager grpc.ClientConnInterface, node string) (*Node, error) {
	lasting, end := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, end)()
	s, err := pb.NewRelayClient(manager).Connect(lasting)
	if err == nil {
		node, err = Greet(s, node)
	}
	if err != nil {
		end()
		return nil, err
	}
	return Over(s, node, end)
}

// Over returns a connection to the node that serves the other end of a stream. end must make the stream's calls return.
func Over(s Stream, node string, end func()) (n *Node, err error) {
	n = &Node{ID: node, conn: newConn(s, end)}
	n.client, err = grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return n.conn.Accept() }),
		grpc.WithIdleTimeout(0), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window),
		grpc.WithWriteBufferSize(PartSize))
	if err != nil {
		end()
		return nil, err
	}
	n.client.Connect() // the server expects a handshake
	return n, nil
}

// Close ends the connection and its calls.
func (n *Node) Close() error { return errors.Join(n.conn.Close(), n.client.Close()) }

// Ended reports whether the connection is closed or broken.
func (n *Node) Ended() bool { return n.conn.ended.Err() != nil }

// explain replaces the error of a broken connection by the manager's reason.
func (n *Node) explain(err error) error {
	if status.Code(err) != codes.Unavailable || !n.Ended() {
		return err
	}
	if s, ok := status.FromError(context.Cause(n.conn.ended)); ok && s.Code() != codes.Canceled {
		return s.Err()
	}
	return ErrLost
}

// ErrLost is the error of calls whose node has disconnected.
var ErrLost = status.Error(codes.Unavailable, "the connection to the node was lost")

// Invoke implements grpc.ClientConnInterface.
func (n *Node) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	return n.explain(n.client.Invoke(ctx, method, req, reply, opts...))
}

// NewStream implements grpc.ClientConnInterface.
func (n *Node) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	s, err := n.client.NewStream(ctx, desc, method, opts...)
	return nodeStream{s, n}, n.explain(err)
}

type nodeStream struct {
	grpc.ClientStream
	node *Node
}

func (s nodeStream) RecvMsg(m any) error { return s.node.explain(s.ClientStream.RecvMsg(m)) }
