package relay

import (
	"context"
	"sync"

	"google.golang.org/grpc"
)

// Pool keeps one client's connections to nodes, and replaces broken ones. The zero value is empty.
type Pool struct{ nodes sync.Map }

type pooled struct {
	sync.Mutex
	*Node
}

// Dial is like the function Dial, but the connection belongs to the pool.
func (p *Pool) Dial(ctx context.Context, manager grpc.ClientConnInterface, node string) (_ *Node, err error) {
	entry, _ := p.nodes.LoadOrStore(node, &pooled{})
	n := entry.(*pooled)
	n.Lock()
	defer n.Unlock()
	if n.Node != nil {
		if !n.Ended() {
			return n.Node, nil
		}
		n.Close()
	}
	n.Node, err = Dial(ctx, manager, node)
	return n.Node, err
}

// Close closes all connections.
func (p *Pool) Close() {
	for _, entry := range p.nodes.Range {
		n := entry.(*pooled)
		n.Lock()
		if n.Node != nil {
			n.Close()
		}
		n.Unlock()
	}
}
