package ops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// nodesAtOnce bounds the connections that one command makes a manager relay.
	nodesAtOnce = 16
	// listTimeout is a node's time for a list. diskTimeout is its time for work on all of its files.
	listTimeout = 30 * time.Second
	diskTimeout = 10 * time.Minute
)

// Answer is the result of a request to one of several nodes.
type Answer[T any] struct {
	Node  string // its name
	ID    model.NodeID
	Value T
	Err   error
}

// nodeAPI has the services of a node's daemon.
type nodeAPI struct {
	pb.ImagesClient
	pb.LocalClient
}

// nodeRequest is a request to a node's daemon.
type nodeRequest[T any] func(context.Context, nodeAPI) (T, error)

// askNodes sends a request to the chosen nodes, and returns the answers in the order of Client.Nodes.
func askNodes[T any](ctx context.Context, c Client, choose func(Node) bool, limit time.Duration, ask nodeRequest[T],
) ([]Answer[T], error) {
	all, err := c.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	var nodes []Node
	for _, n := range all {
		if choose(n) {
			nodes = append(nodes, n)
		}
	}
	answers := eachNode(nodes, func(n Node) (T, error) { return askNode(ctx, conn, n, limit, ask) })
	return answers, ctx.Err()
}

// eachNode calls ask for some nodes at a time. It does not wait for those that are down.
func eachNode[T any](nodes []Node, ask func(Node) (T, error)) []Answer[T] {
	var answers []Answer[T]
	askLive := func(n Node) (value T, _ error) {
		if n.Status.State == model.NodeDown {
			return value, errors.New("down")
		}
		return ask(n)
	}
	for value, err := range parallel.Results(nodes, nodesAtOnce, askLive) {
		n := nodes[len(answers)]
		answers = append(answers, Answer[T]{Node: n.Name(), ID: n.ID, Value: value, Err: err})
	}
	return answers
}

func askNode[T any](ctx context.Context, manager grpc.ClientConnInterface, n Node, limit time.Duration,
	ask nodeRequest[T]) (value T, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %s", limit))
	defer cancel()
	conn, err := relay.Dial(ctx, manager, string(n.ID))
	if err == nil {
		defer conn.Close()
		value, err = ask(ctx, nodeAPI{pb.NewImagesClient(conn), pb.NewLocalClient(conn)})
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return value, err
}
