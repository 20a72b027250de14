package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (a *app) serviceReleaseCmd() *cobra.Command {
	var (
		node string
		stop bool
	)
	cmd := &cobra.Command{
		Use: "release SERVICE.SLOT…", Short: "Start a replica on another node, and leave its volume behind",
		Long: `A replica with a volume stays on its node, and waits while that node is away or drained. This command
ends the wait: the replica starts on another node, with an imported copy if there is one, or else with
an empty volume. With --node, it starts on the copy that this node has, which becomes the current one.
Replicas that share its volumes go with it, and also leave their other volumes.

The volume on the old node becomes outdated, and is not removed. If that node is only cut off, its task
keeps running until it returns.`,
		Example: "  swarmnet service release pg.1\n  swarmnet service release --node n2 pg.1",
		Args:    atLeast("SERVICE.SLOT"), ValidArgsFunction: a.complete(0, waitingSlots),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		requests := map[string]*pb.ReleaseSlotRequest{}
		for _, arg := range args {
			dot := strings.LastIndexByte(arg, '.')
			number, err := strconv.ParseUint(arg[dot+1:], 10, 32)
			if dot < 1 || err != nil || number == 0 {
				return usagef("%q is not a slot: expected SERVICE.SLOT such as db.1", arg)
			}
			requests[arg] = &pb.ReleaseSlotRequest{Service: arg[:dot], Slot: uint32(number), Node: node, Stop: stop}
		}
		control, err := a.control(cmd.Context())
		if err != nil {
			return err
		}
		return a.each(args, func(arg string) error {
			released, err := control.ReleaseSlot(cmd.Context(), requests[arg])
			a.warn(released.GetStatus().GetWarnings())
			return err
		})
	}
	cmd.Flags().StringVar(&node, "node", "", "node whose volumes the replica gets; default: any node")
	cmd.Flags().BoolVar(&stop, "stop", false, "stop the replica's task, and other writers of its volumes")
	_ = cmd.RegisterFlagCompletionFunc("node", a.complete(0, nodeNames)) // the flag exists
	return cmd
}

func (a *app) serviceRebalanceCmd() *cobra.Command {
	var (
		dryRun bool
		w      waitFlags
	)
	cmd := &cobra.Command{
		Use: "rebalance [SERVICE…]", Short: "Rebalance the tasks of services across nodes (default: all services)",
		Long: `Tasks do not move by themselves to a node that joins or returns. This command replaces as few as are
needed, with the order and parallelism of each service's updates. Tasks with a volume or a writable bind mount stay.`,
		Example:           "  swarmnet service rebalance --dry-run\n  swarmnet service rebalance web",
		ValidArgsFunction: a.complete(0, serviceNames),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		control, err := a.control(cmd.Context())
		if err != nil {
			return err
		}
		r, err := control.RebalanceServices(cmd.Context(), &pb.RebalanceServicesRequest{Services: args, DryRun: dryRun})
		if err != nil {
			return err
		}
		for _, m := range r.GetMoves() {
			fmt.Fprintln(a.stdout, printable(m.GetSlot()+": "+m.GetFrom()+" -> "+m.GetTo()))
		}
		if len(r.GetMoves())+len(r.GetServices()) == 0 && !w.quiet {
			fmt.Fprintln(a.stderr, "no task needs to move")
		}
		for _, s := range r.GetServices() {
			if err := a.wait(cmd.Context(), w, ops.Change{Service: s}); err != nil {
				return err
			}
		}
		return nil
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only list the tasks that would move")
	w.add(a, cmd)
	return cmd
}

// waitingSlots returns the slots of which the managers say that they wait for their node.
func waitingSlots(ctx context.Context, c pb.ControlClient, prefix string) (out []ref, err error) {
	service, _, _ := strings.Cut(prefix, ".")
	services, err := ops.ListServices(ctx, c, ops.Beginning(service), "status.problems")
	for _, s := range services {
		for _, p := range s.GetStatus().GetProblems() {
			if why := wire.CauseFromProto(p.GetCause()).OrFrom(p.GetReason()); why.SlotWaits() {
				out = append(out, ref{name: why.Subject})
			}
		}
	}
	return out, err
}
