package cli

import (
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// containerCmd returns the commands of sandboxes under Docker's noun. It is hidden, because the help lists them.
func (a *app) containerCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "container", Short: "Manage the sandboxes of this node", Hidden: true})
	aliases := map[string][]string{"ps": {"ls", "list"}, "rm": {"remove"}}
	for _, sub := range append(a.sandboxCmds(), a.inspectAnyCmd("sandbox")) {
		sub.Aliases = aliases[sub.Name()]
		cmd.AddCommand(sub)
	}
	return cmd
}

func (a *app) systemCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "system", Short: "Show and clean up this node",
		Long: `Show and clean up this node, like docker system. "info" and "events" also work without the noun.`})
	cmd.AddCommand(a.clusterInfoCmd(), a.eventsCmd(), a.systemPruneCmd())
	return cmd
}

func (a *app) systemPruneCmd() *cobra.Command {
	var force bool
	cmd := &cobra.Command{Use: "prune", Short: "Remove stopped sandboxes and unused networks", Args: exactly(),
		Long: `Remove all stopped sandboxes of this node, and then all networks that are not in use. On a manager,
these include the cluster's. "swarmnet prune" and "swarmnet network prune" do one of the two, with filters.

Like docker system prune.`,
		Example: "  swarmnet system prune --force",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !force {
				if err := a.confirm("this removes all stopped sandboxes and all unused networks"); err != nil {
					return err
				}
			}
			if err := a.pruneSandboxes(cmd.Context(), func(sandboxInfo) bool { return true }); err != nil {
				return err
			}
			set, err := a.ops().Networks(cmd.Context())
			if err != nil {
				return err
			}
			if status.Code(set.ClusterErr) == codes.FailedPrecondition { // a worker only has its own networks
				set.ClusterErr = nil
			}
			return a.prune(cmd.Context(), set, func(network) bool { return true })
		}}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	return cmd
}
