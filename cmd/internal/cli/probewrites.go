//go:build linux && !client

package cli

import (
	"context"
	"fmt"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// probeWritesCmd creates many networks at the same time. It prints the name of each network as soon as its creation
// is acknowledged, and only then.
func (a *app) probeWritesCmd() *cobra.Command {
	var count, parallel int
	cmd := &cobra.Command{Use: "writes", Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
		control, err := a.control(cmd.Context())
		if err != nil {
			return err
		}
		var mu sync.Mutex
		g, ctx := errgroup.WithContext(cmd.Context())
		g.SetLimit(parallel)
		for i := range count {
			g.Go(func() error {
				name := fmt.Sprintf("w%d", i)
				if !write(ctx, control, name) {
					return ctx.Err()
				}
				mu.Lock()
				defer mu.Unlock()
				_, err := fmt.Fprintln(a.stdout, name)
				return err
			})
		}
		return g.Wait()
	}}
	cmd.Flags().IntVar(&count, "count", 1000, "how many")
	cmd.Flags().IntVar(&parallel, "parallel", 16, "how many immediately")
	return cmd
}

// write reports whether the write was acknowledged. Otherwise the write may have happened or not, so it is not
// repeated.
func write(ctx context.Context, control pb.ControlClient, name string) bool {
	spec := model.NetworkSpec{Name: name, Driver: model.DriverOverlay}
	_, err := control.CreateNetwork(ctx, &pb.CreateNetworkRequest{Spec: wire.NetworkSpecToProto(spec)})
	return err == nil
}
