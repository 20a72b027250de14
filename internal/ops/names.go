package ops

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/network/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// HiddenAliases returns a warning for each name that a stored service takes from a fallback alias of a stack. It gives
// up without an error, because it serves commands that have succeeded.
func (c Client) HiddenAliases(ctx context.Context, stored *pb.ServiceSpec) []string {
	spec, err := wire.ServiceSpecFromProto(stored)
	if err != nil || len(spec.Networks) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	control, err := c.control(ctx)
	if err != nil {
		return nil
	}
	inStacks, err := ListServices(ctx, control, dnsnames.LabelStack)
	if err != nil {
		return nil
	}
	all := []swarmnet.ServiceSpec{spec}
	for _, m := range inStacks {
		if other, err := wire.ServiceSpecFromProto(m.GetSpec()); err == nil {
			all = append(all, other)
		}
	}
	return dnsnames.NewIndex(all).Hidden(&spec)
}
