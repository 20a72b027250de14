package ops

import (
	"context"
	"slices"
)

// SelfLast moves the references to the node whose daemon answers to the end. After its own demotion, that daemon takes
// no further commands for the cluster.
func (c Client) SelfLast(ctx context.Context, refs []string) []string {
	if len(refs) < 2 {
		return refs
	}
	self, err := c.ResolveSelf(ctx, "self")
	if err != nil { // a remote client
		return refs
	}
	var others, own []string
	for _, ref := range refs {
		n, _ := c.GetNode(ctx, ref) // the command itself reports the error
		if n.GetId() == self {
			own = append(own, ref)
		} else {
			others = append(others, ref)
		}
	}
	return slices.Concat(others, own)
}
