package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/linux/signals"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// completeTime bounds how long shell completion waits for a daemon.
const completeTime = 2 * time.Second

// names lists the possible values of an argument. It may leave out those that do not begin with the prefix.
type names func(ctx context.Context, c pb.ControlClient, prefix string) ([]ref, error)

// complete completes up to most arguments (0: all) with objects of the cluster. If the cluster does not answer, there
// are no completions.
func (a *app) complete(most int, list names) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if most > 0 && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return a.clusterRefs(list, args, prefix), cobra.ShellCompDirectiveNoFileComp
	}
}

func (a *app) clusterRefs(list names, given []string, prefix string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), completeTime)
	defer cancel()
	control, err := a.control(ctx)
	if err != nil {
		return nil
	}
	all, err := list(ctx, control, prefix)
	if err != nil {
		return nil
	}
	return matching(all, given, prefix)
}

func nodeNames(ctx context.Context, c pb.ControlClient, _ string) ([]ref, error) {
	nodes, _, err := ops.ListNodes(ctx, c)
	var out []ref
	for _, n := range nodes {
		name := n.GetSpec().GetName()
		if name == "" {
			name = n.GetDescription().GetHostname()
		}
		out = append(out, ref{name, n.GetId()})
	}
	return out, err
}

func serviceNames(ctx context.Context, c pb.ControlClient, prefix string) ([]ref, error) {
	services, err := ops.ListServices(ctx, c, ops.Beginning(prefix), "id", "spec.name")
	var out []ref
	for _, s := range services {
		out = append(out, ref{s.GetSpec().GetName(), s.GetId()})
	}
	return out, err
}

// firstOrAll selects the object that a command's first argument names. Before that is typed, it selects all.
func firstOrAll(args []string) *pb.Selector {
	if len(args) == 0 {
		return nil
	}
	return ops.Meaning(args[0])
}

// ref is the name and the id of an object.
type ref struct{ name, id string }

// matching returns the names that begin with prefix, without those that are given already. If the prefix is not
// empty, it also returns matching ids.
func matching(refs []ref, given []string, prefix string) []string {
	used := map[string]bool{}
	for _, g := range given {
		used[g] = true
	}
	var out []string
	for _, r := range refs {
		if used[r.name] || used[r.id] || used[model.ShortID(r.id)] {
			continue
		}
		if strings.HasPrefix(r.name, prefix) {
			out = append(out, r.name)
		}
		if prefix != "" && strings.HasPrefix(r.id, prefix) {
			out = append(out, model.ShortID(r.id))
		}
	}
	return out
}

// completeValues completes a flag that has a fixed list of values.
func completeValues(values ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
}

// completeKeys completes the first part of values, without a space after it.
func completeKeys(keys ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(keys, cobra.ShellCompDirectiveNoFileComp|cobra.ShellCompDirectiveNoSpace)
}

// completeFormat completes the predefined values of --format. Templates are not completed.
func completeFormat(words ...string) cobra.CompletionFunc { return completeValues(words...) }

// completeFilter completes the keys of --filter, and the values of keys with a fixed list of them.
func completeFilter(values map[string][]string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, prefix string) (out []string, _ cobra.ShellCompDirective) {
		if k, v, ok := strings.Cut(prefix, "="); ok {
			for _, known := range values[k] {
				if strings.HasPrefix(known, v) {
					out = append(out, k+"="+known)
				}
			}
			return out, cobra.ShellCompDirectiveNoFileComp
		}
		for _, k := range sortedKeys(values) {
			if strings.HasPrefix(k, prefix) {
				out = append(out, k+"=")
			}
		}
		return out, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}

func completeSignals(_ *cobra.Command, _ []string, prefix string) (out []string, _ cobra.ShellCompDirective) {
	for _, name := range signals.Names {
		for _, form := range []string{"SIG" + name, name} { // with SIG or without, like the prefix
			if strings.HasPrefix(form, strings.ToUpper(prefix)) {
				out = append(out, form)
				break
			}
		}
	}
	return out, cobra.ShellCompDirectiveNoFileComp
}

// noCompletion disables completion for flags with free values. Otherwise the shell would offer file names.
func (a *app) noCompletion(cmd *cobra.Command, flags ...string) {
	for _, name := range flags {
		a.mustCompleteFlag(cmd, name, cobra.NoFileCompletions)
	}
}
