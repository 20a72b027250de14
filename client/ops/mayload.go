package ops

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// CheckMayLoad returns an error if LoadImages would refuse any archive: for the caller's role, or for lack of a node.
func (c Client) CheckMayLoad(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	p, err := c.newLoadPlan(ctx, LoadOptions{})
	if err == nil && p.own == nil {
		err = p.connect(ctx, p.nodes[slices.IndexFunc(p.nodes, takesImages)], &loadTarget{})
		if status.Code(err) != codes.PermissionDenied { // a load would try the next node
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("cannot load images, so nothing is built: %s", Message(err))
	}
	return nil
}
