//go:build linux && !client

package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func labCutCmd(name *string) *cobra.Command {
	return &cobra.Command{Use: "cut NODE [PEER]", Short: "Drop all packets of a node or home, or between two nodes",
		Long: `Drop all packets on a node's underlay link. The interface stays up, so the node gets no event.
If NODE is a home, its router goes offline.

With PEER, drop only the packets between these two nodes. Both still reach all other nodes.`,
		Example: "  swarmnet lab cut n2\n  swarmnet lab cut n1 n3",
		Args:    cobra.MatchAll(atLeast("NODE"), atMostAPair), ValidArgsFunction: completeLabPair(name),
		RunE: onLabLinks(name, (*lab.Lab).Cut, (*lab.Lab).CutPair)}
}

func labHealCmd(name *string) *cobra.Command {
	return &cobra.Command{Use: "heal [NODE [PEER]]", Short: "Restore links that were cut",
		Long:    "Restore all links, the links of one node, or the link between two nodes.",
		Example: "  swarmnet lab heal n1 n3\n  swarmnet lab heal",
		Args:    atMostAPair, ValidArgsFunction: completeLabPair(name),
		RunE: onLabLinks(name, (*lab.Lab).Heal, (*lab.Lab).HealPair)}
}

// onLabLinks calls ofPair for two arguments, and otherwise ofNode. Without an argument, the node is "".
func onLabLinks(name *string, ofNode func(*lab.Lab, string) error, ofPair func(*lab.Lab, string, string) error,
) func(*cobra.Command, []string) error {
	return func(_ *cobra.Command, args []string) error {
		l, err := lab.Open(*name)
		if err != nil {
			return err
		}
		if len(args) == 2 {
			return ofPair(l, args[0], args[1])
		}
		return ofNode(l, append(args, "")[0])
	}
}

func atMostAPair(cmd *cobra.Command, args []string) error {
	if len(args) > 2 {
		return usagef("`%s` takes at most two nodes: %d given; see `%[1]s --help`", cmd.CommandPath(), len(args))
	}
	return nil
}

func completeLabPair(name *string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= 2 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		nodes, directive := completeLabNodes(name)(cmd, nil, prefix)
		return slices.DeleteFunc(nodes, func(node string) bool { return slices.Contains(args, node) }), directive
	}
}
