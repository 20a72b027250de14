package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
)

// completeNetworks completes the names of the networks for which keep returns true.
func (a *app) completeNetworks(keep func(network) bool) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return a.networkRefs(args, prefix, keep), cobra.ShellCompDirectiveNoFileComp
	}
}

func (a *app) networkRefs(given []string, prefix string, keep func(network) bool) []string {
	ctx, cancel := context.WithTimeout(context.Background(), completeTime)
	defer cancel()
	set, err := a.ops().Networks(ctx, ops.Beginning(prefix))
	if err != nil {
		return nil
	}
	var refs []ref
	for _, n := range set.All {
		if keep == nil || keep(n) {
			refs = append(refs, ref{n.Spec.Name, string(n.ID)})
		}
	}
	return matching(refs, given, prefix)
}

func userMade(n network) bool { return !n.Predefined() }
