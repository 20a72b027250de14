package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// policyRow is one source of a service's policy, or one destination of its egress policy.
type policyRow struct{ Service, Source, Destination, Kind, Note string }

func (a *app) servicePoliciesCmd() *cobra.Command {
	return lsCmd(a, lister[policyRow, policyRow]{
		use: "policies", short: "List the network policies of services",
		long: `List the clients that services accept, with one line for each source of --allow-from, and what they may
connect to, with one line for each destination of --allow-to. A service without a SOURCE accepts all
clients, and one without a DESTINATION may connect anywhere. NOTE explains why a source has no effect.
Docker has no such command.`,
		example: `  swarmnet service policies
  swarmnet service policies --filter source=web
  swarmnet service policies --filter kind=egress`,
		columns:  []column[policyRow]{{"SERVICE", "Service"}, {"SOURCE", "Source"}, {"KIND", "Kind"}, {"NOTE", "Note"}},
		optional: column[policyRow]{"DESTINATION", "Destination"},
		quiet:    func(r policyRow) string { return r.Source + r.Destination }, quietText: "sources and destinations only",
		list: func(ctx context.Context, _ listFlags) ([]policyRow, error) {
			all, err := a.ops().Services(ctx, nil)
			rows := append(policyRows(all), egressRows(all)...)
			slices.SortStableFunc(rows, func(a, b policyRow) int { return strings.Compare(a.Service, b.Service) })
			return rows, err
		},
		row: func(r policyRow, _ bool) policyRow { return r },
		filters: filter.Table[policyRow]{
			"service": filter.Text(func(r policyRow, v string) bool { return strings.EqualFold(r.Service, v) }),
			"kind":    filter.OneOf([]string{"service", "range", "egress"}, func(r policyRow) string { return r.Kind }),
			"source": filter.Parsed(func(v string) (string, error) {
				s, err := model.ParseSource(v)
				if err != nil {
					return "", filter.Invalid("%v", err)
				}
				return s.String(), nil
			}, func(r policyRow, source string) bool { return r.Source == source }),
		},
	})
}

func policyRows(all []serviceInfo) (rows []policyRow) {
	named := map[model.Source]*model.ServiceSpec{}
	for _, s := range all {
		named[model.ServiceSource(s.Spec.Name)] = &s.Spec
	}
	for _, s := range all {
		for _, text := range s.Spec.AllowFrom {
			source, err := model.ParseSource(text)
			r := policyRow{Service: s.Spec.Name, Source: source.String(), Kind: "service"}
			switch {
			case err != nil:
				r.Source, r.Kind = text, "unknown"
			case source.Range.IsValid():
				r.Kind = "range"
			default:
				r.Note = policy.WhyUnused(s.Spec, named[source])
			}
			rows = append(rows, r)
		}
	}
	return rows
}

func egressRows(all []serviceInfo) (rows []policyRow) {
	for _, s := range all {
		for _, text := range s.Spec.AllowTo {
			if text != model.NoDestination || len(s.Spec.AllowTo) == 1 {
				rows = append(rows, policyRow{Service: s.Spec.Name, Destination: text, Kind: "egress"})
			}
		}
	}
	return rows
}

// completeAllowed completes the sources in the policy of the service in args, or in all policies.
func (a *app) completeAllowed(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(context.Background(), completeTime)
	defer cancel()
	all, _ := a.ops().Services(ctx, firstOrAll(args)) // after an error, there is nothing to offer
	var out []string
	for _, r := range policyRows(all) {
		if strings.HasPrefix(r.Source, prefix) && (len(args) == 0 || args[0] == r.Service) {
			out = append(out, r.Source)
		}
	}
	slices.Sort(out)
	return slices.Compact(out), cobra.ShellCompDirectiveNoFileComp
}

// completeDestinations is like completeAllowed, for egress policies.
func (a *app) completeDestinations(_ *cobra.Command, args []string, begin string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(context.Background(), completeTime)
	defer cancel()
	all, _ := a.ops().Services(ctx, firstOrAll(args)) // after an error, there is nothing to offer
	found := map[string]bool{}
	for _, s := range all {
		for _, text := range s.Spec.AllowTo {
			if strings.HasPrefix(text, begin) && (len(args) == 0 || args[0] == s.Spec.Name) {
				found[text] = true
			}
		}
	}
	delete(found, model.NoDestination)
	return sortedKeys(found), cobra.ShellCompDirectiveNoFileComp
}
