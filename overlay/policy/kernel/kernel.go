// Package kernel applies network policies. A policy.Filter becomes the table inet swarmnet_policy in its sandbox. Egress
// policies are enforced in the fabric, where no workload can change the rules.
package kernel

import (
	"context"
	"fmt"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// Apply makes the namespace at path accept only the clients of a filter. Without a filter the namespace has no table,
// so that its packets cost nothing. clocks are shared with the other users of our tables there.
func Apply(ctx context.Context, clocks *nft.Clocks, path string, f *policy.Filter) error {
	return ApplyCounting(ctx, clocks, path, f, nil)
}

// ApplyCounting is like Apply. Unless read is nil, the table also counts the refused connections, and read is called
// before it is removed.
func ApplyCounting(ctx context.Context, clocks *nft.Clocks, path string, f *policy.Filter, read func()) error {
	if err := apply(ctx, clocks, path, f, read); err != nil {
		return fmt.Errorf("policy: %w", err)
	}
	return nil
}

func apply(ctx context.Context, clocks *nft.Clocks, path string, f *policy.Filter, read func()) error {
	ns, err := netns.Open(path)
	if err != nil {
		return err
	}
	defer ns.Close()
	c, err := nft.OpenWith(ns, clocks)
	if err != nil {
		return err
	}
	defer c.Close()
	if f != nil {
		_, err := c.Ensure(ctx, &nft.Memo{}, table(f, read != nil))
		return err
	}
	if have, err := c.Observe(nft.INet, tableName); err != nil || have == nil {
		return err
	}
	p := plan.From(ctx)
	p.Remove("table inet %s", tableName)
	if p.IsDry() {
		return nil
	}
	if read != nil {
		read()
	}
	return c.Remove(nft.INet, tableName)
}
