package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/swarmnet/swarmnet"
)

// NodeForImages returns a node on which to load images for the whole cluster: a manager if one has containerd.
func (c Client) NodeForImages(ctx context.Context) (Node, error) {
	nodes, err := c.Nodes(ctx)
	nodes = slices.DeleteFunc(nodes, func(n Node) bool {
		return n.Status.State != swarmnet.NodeReady || n.Description.Containerd == ""
	})
	if len(nodes) == 0 {
		return Node{}, cmp.Or(err, errors.New("no node is ready and has containerd: see `swarmnet doctor`"))
	}
	return nodes[max(0, slices.IndexFunc(nodes, func(n Node) bool { return n.Spec.Role == swarmnet.RoleManager }))], nil
}
