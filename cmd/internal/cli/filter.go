package cli

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
)

// addFilterFlag adds --filter with the keys of a table. verb is the command's action on the matches.
func addFilterFlag[T any](a *app, cmd *cobra.Command, filters *[]string, short, verb string, table filter.Table[T]) {
	help := verb + " only matches of KEY=VALUE; keys: " + strings.Join(table.Keys(), ", ")
	cmd.Flags().StringArrayVarP(filters, "filter", short, nil, help)
	a.mustCompleteFlag(cmd, "filter", completeFilterTable(table))
}

func completeFilterTable[T any](table filter.Table[T]) cobra.CompletionFunc {
	values := map[string][]string{}
	for name, key := range table {
		values[name] = key.Values
	}
	return completeFilter(values)
}

// filterError turns the refusal of a filter into a usage error.
func filterError(err error) error {
	if refusal, ok := errors.AsType[*filter.Error](err); ok {
		return usagef("--filter %q: %s", refusal.Filter, refusal.Reason)
	}
	return err
}

// replaceSelf replaces self among the names of nodes.
func (a *app) replaceSelf(ctx context.Context, names []string) error {
	for i, name := range names {
		if name != "self" {
			continue
		}
		n, err := a.ops().GetNode(ctx, name)
		if err != nil {
			return err
		}
		names[i] = cmp.Or(n.GetSpec().GetName(), n.GetDescription().GetHostname())
	}
	return nil
}

// checkNodes returns an error if the managers do not know one of some nodes. It explains an empty list.
func (a *app) checkNodes(ctx context.Context, names []string) error {
	for _, name := range names {
		if _, err := a.ops().GetNode(ctx, name); ops.IsNotFound(err) {
			return err
		}
	}
	return nil
}
