package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) serviceHoldsCmd() *cobra.Command {
	type row struct {
		Name, Service            string
		Slot                     uint32
		Node, Path, Kind, Source string
	}
	var services []string
	cmd := lsCmd(a, lister[*pb.Hold, row]{
		use: "holds [SERVICE…]", short: "List the replicas that their data holds on a node (default: all services)",
		long: `A replica with data on its node waits while that node is down or drained. This command lists each mount
that holds a replica: its path in the container, and the volume or the folder behind it. An anonymous
volume has only its path. Replicas that are scaled down are listed, too, because they return to their nodes.

To move a replica with its volumes, use swarmnet volume move. To start it without its data, use
swarmnet service release.`,
		example: "  swarmnet service holds\n  swarmnet service holds shop_db --format json",
		columns: []column[row]{
			{"SLOT", "Name"}, {"NODE", "Node"}, {"PATH", "Path"}, {"KIND", "Kind"}, {"SOURCE", "Source"},
		},
		quiet: func(r row) string { return r.Name }, quietText: "print only the slot of each mount",
		list: func(ctx context.Context, _ listFlags) ([]*pb.Hold, error) {
			control, err := a.control(ctx)
			if err != nil {
				return nil, err
			}
			return ops.ListHolds(ctx, control, services)
		},
		row: func(h *pb.Hold, _ bool) row {
			return row{
				Name: fmt.Sprintf("%s.%d", h.GetService(), h.GetSlot()), Service: h.GetService(), Slot: h.GetSlot(),
				Node: h.GetNodeName(), Path: h.GetTarget(), Kind: h.GetKind(), Source: h.GetSource(),
			}
		},
		filters: filter.Table[*pb.Hold]{
			"node": filter.Text(func(h *pb.Hold, v string) bool { return v == h.GetNodeName() || v == h.GetNode() }),
			"kind": filter.OneOf([]string{"anonymous", "bind", "volume"}, (*pb.Hold).GetKind),
		},
		nodeKey: "node",
	})
	list := cmd.RunE
	cmd.Args = cobra.ArbitraryArgs
	cmd.ValidArgsFunction = a.complete(0, serviceNames)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		services = args
		return list(cmd, args)
	}
	return cmd
}
