package cli

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
)

// containerCmd returns the commands of sandboxes under Docker's noun. It is hidden, because the help lists them.
func (a *app) containerCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "container", Short: "Manage the containers on this node", Hidden: true})
	aliases := map[string][]string{"ps": {"ls", "list"}, "rm": {"remove"}}
	for _, sub := range append(a.sandboxCmds().all(), a.inspectAnyCmd("sandbox")) {
		sub.Aliases = aliases[sub.Name()]
		cmd.AddCommand(sub)
	}
	return cmd
}

// imageShortcuts returns the commands of images under the names that Docker has for them without a noun.
func (a *app) imageShortcuts() []*cobra.Command {
	names := map[string]string{"ls": "images", "rm": "rmi"}
	cmds := a.imageCmds()
	for _, cmd := range cmds {
		long, short := cmd.Name(), cmp.Or(names[cmd.Name()], cmd.Name())
		cmd.Use, cmd.Aliases = short+strings.TrimPrefix(cmd.Use, long), nil
		cmd.Example = strings.ReplaceAll(cmd.Example, "image "+long, short)
	}
	return cmds
}

// dockerHint returns advice for a command of Docker that has another name here or no equivalent, or "". word is the
// subcommand that cmd lacks.
func dockerHint(cmd *cobra.Command, word string) string {
	noun := ""
	if cmd.HasParent() {
		noun = cmd.Name() + " "
	}
	switch noun + word {
	case "build", "image build", "push", "image push":
		return "use Docker or podman for that; `swarmnet pull` and `swarmnet load` bring an image to this node"
	case "image inspect":
		return "use `swarmnet images --format json`, or `docker image inspect` on swarmnet's socket"
	case "stack rollback":
		return "deploy the previous files again, or use `swarmnet service rollback` for each service"
	case "login", "logout":
		return "the daemon uses the credentials of `docker login` by its own user"
	case "create", "container create":
		return "`swarmnet run` creates and starts a container; networks and services have their own `create`"
	case "pause", "container pause":
		return "use `swarmnet kill -s STOP`, or `docker pause` on swarmnet's socket"
	case "unpause", "container unpause":
		return "use `swarmnet kill -s CONT`, or `docker unpause` after `docker pause`"
	}
	return ""
}

func (a *app) systemCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "system", Short: "Show and clean up this node",
		Long: `Show and clean up this node, like docker system. "info" and "events" also work without the noun.`})
	cmd.AddCommand(a.clusterInfoCmd(), a.eventsCmd(), a.systemDfCmd(), a.systemPruneCmd(), a.dialStdioCmd())
	return cmd
}

func (a *app) systemPruneCmd() *cobra.Command {
	var force, all bool
	cmd := &cobra.Command{Use: "prune", Short: "Remove stopped containers and unused networks", Args: exactly(),
		Long: `Remove all stopped containers on this node, and then all networks that are not in use. On a manager,
these include the cluster's. "swarmnet prune" and "swarmnet network prune" do one of the two, with
filters.

Like docker system prune, but images stay unless you add --all.`,
		Example: "  swarmnet system prune --force",
		RunE: func(cmd *cobra.Command, _ []string) error {
			warning := "this removes all stopped containers and all unused networks"
			if all {
				warning += " and images"
			}
			if !force {
				if err := a.confirm(warning); err != nil {
					return err
				}
			}
			if err := a.pruneSandboxes(cmd.Context(), ops.Prune{}); err != nil {
				return err
			}
			set, err := a.ops().Networks(cmd.Context(), nil)
			if err != nil {
				return err
			}
			if status.Code(set.ClusterErr) == codes.FailedPrecondition { // a worker only has its own networks
				set.ClusterErr = nil
			}
			if err := a.pruneNetworks(cmd.Context(), set, ops.Prune{}); err != nil || !all {
				return err
			}
			return a.pruneImages(cmd.Context(), ops.Prune{All: true})
		}}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "also remove all unused images on this node")
	cmd.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	return cmd
}
