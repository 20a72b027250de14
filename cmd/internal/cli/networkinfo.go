package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

func (a *app) networkInspectCmd() *cobra.Command {
	var verbose bool
	cmd := inspectCmd(a, "NETWORK", "Show details of networks", a.completeNetworks(nil), func(ctx context.Context, ref string) (any, error) {
		n, err := a.ops().Network(ctx, ref)
		if err != nil {
			return nil, err
		}
		return a.ops().InspectNetwork(ctx, n, verbose)
	})
	cmd.Long = `Show details of networks of this node and of its cluster.

Like docker network inspect, with swarmnet's own fields in addition to Docker's:
  - Containers has the containers and tasks of this node that are on the network.
  - Holders has the owner of each allocated address.
  - Warnings names the nodes with a route to addresses of the network, and the fix. It also reports a
    network that is nearly full, and who has addresses in a subnet that is being removed.
Services, Endpoints, Holders and Peers of a cluster's network are null without -v.`
	addVerbose(cmd, &verbose)
	return cmd
}

func addVerbose(cmd *cobra.Command, verbose *bool) {
	cmd.Flags().BoolVarP(verbose, "verbose", "v", false, "for networks of the cluster, also show services, endpoints and allocated addresses")
}

// connectable reports whether a sandbox can be connected to networks.
func connectable(s sandboxInfo) bool {
	return s.Spec.Mode == model.ModeNetworks || s.Spec.Mode == model.ModeNone
}

func (a *app) completeConnect(network func(network) bool) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		switch len(args) {
		case 0:
			return a.networkRefs(nil, prefix, network), cobra.ShellCompDirectiveNoFileComp
		case 1:
			return a.sandboxNames(nil, prefix, connectable), cobra.ShellCompDirectiveNoFileComp
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

// notStackless reports whether sandboxes can be connected to a network.
func notStackless(n network) bool {
	return !driver.Of(n.Network).Stack && !n.Spec.ConfigOnly
}
