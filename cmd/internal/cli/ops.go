package cli

import (
	"context"
	"strings"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client/ops"
)

// Short names for the objects that most commands handle.
type (
	network     = ops.Network
	nodeInfo    = ops.Node
	sandboxInfo = ops.Sandbox
	serviceInfo = ops.Service
	taskSource  = ops.TaskSource
)

// ops returns the operations on --host.
func (a *app) ops() ops.Client {
	c := ops.Client{Dial: func(ctx context.Context) (grpc.ClientConnInterface, error) { return a.dial(ctx) }}
	c.Timeout = a.timeout
	c.Retrying = func(line string) { a.retryNote.Do(func() { a.note(line) }) }
	if !a.hasNode() {
		c.Remote = a.noNode()
	}
	if a.node != "" {
		c.Unrelayed = a.unrelayed
	}
	return c
}

func (a *app) noNode() error {
	return usagef("--host %s: each node has its own containers, images and volumes: add --node", a.host)
}

// unrelayed implements ops.Client.Unrelayed.
func (a *app) unrelayed(ctx context.Context) (context.Context, ops.Client) {
	c := a.ops()
	if !strings.HasPrefix(a.host, "unix://") {
		c.Remote = a.noNode()
	}
	return context.WithValue(ctx, unrelayedKey{}, true), c
}
