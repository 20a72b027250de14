package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/model"
)

// completeSandboxes completes up to most arguments (0: all) with the names of sandboxes for which keep returns true.
// No name is completed twice.
func (a *app) completeSandboxes(most int, keep func(sandboxInfo) bool) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if most > 0 && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return a.sandboxNames(args, prefix, keep), cobra.ShellCompDirectiveNoFileComp
	}
}

// sandboxNames returns the names that begin with prefix. If the prefix is not empty, it also returns matching ids.
func (a *app) sandboxNames(given []string, prefix string, keep func(sandboxInfo) bool) []string {
	ctx, cancel := context.WithTimeout(context.Background(), completeTime)
	defer cancel()
	all, err := a.ops().Sandboxes(ctx)
	if err != nil {
		return nil
	}
	var refs []ref
	for _, s := range all {
		if keep == nil || keep(s) {
			refs = append(refs, ref{s.Spec.Name, string(s.ID)})
		}
	}
	return matching(refs, given, prefix)
}

func running(s sandboxInfo) bool {
	return s.State == model.SandboxRunning || s.State == model.SandboxRestarting
}

func notRunning(s sandboxInfo) bool { return !running(s) }
