package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/doctor/flows"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) servicePolicyCmd() *cobra.Command {
	cmd := group(&cobra.Command{
		Use: "policy", Short: "Suggest a network policy for a service",
		Long:    "Suggest a network policy for a service. `swarmnet service policies` lists the policies that exist.",
		Example: "  swarmnet service policy suggest web",
	})
	cmd.AddCommand(a.policySuggestCmd())
	return cmd
}

// policySide has the differences between suggestions for incoming and for outgoing connections.
type policySide struct {
	flag, filter, entries string
	most                  int
	suggest               func(spec model.ServiceSpec, seen []*pb.Flow, withRefused bool) (entries, notes []string)
}

func (a *app) policySuggestCmd() *cobra.Command {
	var since string
	var refused, egress bool
	cmd := &cobra.Command{
		Use: "suggest SERVICE", Short: "Print the --allow-from or --allow-to flags for the connections seen",
		Long: `Print the flags of "service update" that admit the clients which a service has accepted in the last
hour. Nothing is changed. Clients that have opened no connection in that time are missing, even if an
older one is still open. Notes on standard error name clients that are left out. With --egress, the
flags allow the destinations to which the service has connected. Docker has no such command.`,
		Example: `  swarmnet service policy suggest web
  swarmnet service policy suggest --since 10m --include-refused web
  swarmnet service policy suggest --egress web`,
		Args: exactly("SERVICE"), ValidArgsFunction: a.complete(1, serviceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			req := &pb.ListFlowsRequest{ByService: true, BySource: true, Limit: flows.MaxLimit}
			c, err := a.prepareFlows(ctx, req, since)
			if err != nil {
				return err
			}
			s, err := a.ops().Service(ctx, args[0])
			if err != nil {
				return err
			}
			if model.OnHost(s.Spec.Networks) {
				return fmt.Errorf("service %s is on the network host, so it cannot have a policy", s.Spec.Name)
			}
			side := policySide{"--allow-from", "to=", "clients", model.MaxSources, suggestPolicy}
			if egress {
				side = policySide{"--allow-to", "from=", "destinations", model.MaxDestinations, suggestEgress}
			}
			if egress && !s.Spec.Mode.OwnsTasks() {
				return fmt.Errorf("service %s is external, so it cannot have an egress policy", s.Spec.Name)
			}
			req.Filters = []string{side.filter + s.Spec.Name, "verdict=" + flows.Accepted, "verdict=" + flows.Refused}
			r, err := c.ListFlows(ctx, req)
			if err != nil {
				return err
			}
			sources, notes := side.suggest(s.Spec, r.GetFlows(), refused)
			if len(sources) > side.most {
				return fmt.Errorf("%s has more %s than the %d that a policy can name: choose ranges from "+
					"`swarmnet flows --filter %s%[1]s`", s.Spec.Name, side.entries, side.most, side.filter)
			}
			for _, note := range append(notes, r.GetGaps()...) {
				fmt.Fprintln(a.stderr, "note:", printable(note))
			}
			if len(sources) > 0 {
				_, err = fmt.Fprintln(a.stdout, side.flag, strings.Join(sources, " "+side.flag+" "))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&since, "since", "", flowsSinceHelp)
	cmd.Flags().BoolVar(&refused, "include-refused", false, "also allow the connections that the policy has refused")
	cmd.Flags().BoolVar(&egress, "egress", false, "print --allow-to flags, for the service's outgoing connections")
	return cmd
}

// suggestPolicy returns the sources that admit the clients of a service, and notes about the doubtful ones.
func suggestPolicy(spec model.ServiceSpec, seen []*pb.Flow, withRefused bool) (sources, notes []string) {
	admitted := map[string]bool{}
	var refused, unnamed, byAddress, dropped []string
	for _, f := range seen {
		from := f.GetFrom()
		isContainer := from.GetService() != "" || from.GetKind() == flows.Sandbox
		switch s, err := model.ParseSource(f.GetSource()); {
		case f.GetTo().GetService() != spec.Name:
		case f.GetSource() == "" && f.GetVerdict() == flows.Refused && isContainer:
			// The client is on another network, so no policy would admit it.
		case f.GetVerdict() == flows.Refused && !withRefused:
			refused = append(refused, cmp.Or(f.GetSource(), from.GetName()))
		case err != nil:
			unnamed = append(unnamed, from.GetName())
		default:
			admitted[sourceText(s)] = true
			if s.Range.IsValid() && from.GetKind() != flows.Outside && from.GetKind() != flows.Node {
				byAddress = append(byAddress, from.GetName()+" ("+sourceText(s)+")")
			}
		}
	}
	own := model.ServiceSource(spec.Name)
	if len(admitted) > 1 { // every policy admits the service's own tasks
		delete(admitted, own.String())
	}
	for _, text := range spec.AllowFrom {
		if s, _ := model.ParseSource(text); s != own && !admitted[sourceText(s)] && len(admitted) > 0 {
			dropped = append(dropped, text)
		}
	}
	note := func(text string, list []string) { notes = append(notes, noteOf(text, list)...) }
	note("refused so far, and left out without --include-refused",
		slices.DeleteFunc(refused, func(s string) bool { return admitted[s] }))
	note("left out, because their own addresses are not known, are clients from", unnamed)
	note("admitted by an address, which may change", byAddress)
	note("in the present policy, but not in this one", dropped)
	if len(admitted) == 0 {
		notes = append(notes, "there is no client of "+spec.Name+" to admit")
	}
	return sortedKeys(admitted), notes
}

// suggestEgress returns the destinations to which a service has connected outside its networks, and notes.
func suggestEgress(spec model.ServiceSpec, seen []*pb.Flow, withRefused bool) (destinations, notes []string) {
	allowed := map[string]bool{}
	var refused, unnamed []string
	for _, f := range seen {
		to := f.GetTo()
		switch d, err := model.ParseDestination(f.GetSource()); {
		case f.GetFrom().GetService() != spec.Name, to.GetKind() != flows.Outside && to.GetKind() != flows.Node:
		case f.GetVerdict() == flows.Refused && !withRefused:
			refused = append(refused, cmp.Or(f.GetSource(), to.GetName()))
		case err != nil:
			unnamed = append(unnamed, to.GetName())
		default:
			allowed[d.String()] = true
		}
	}
	stays := func(text string) bool { return allowed[text] || text == model.NoDestination }
	notes = slices.Concat(
		noteOf("refused so far, and left out without --include-refused", slices.DeleteFunc(refused, stays)),
		noteOf("left out, because their nodes report no routed address, are connections to", unnamed),
		noteOf("in the present policy, but not in this one", slices.DeleteFunc(slices.Clone(spec.AllowTo), stays)))
	if len(allowed) == 0 {
		return []string{model.NoDestination}, notes
	}
	return sortedKeys(allowed), notes
}

// noteOf returns one note with the first items of a list, or none if it is empty.
func noteOf(text string, list []string) []string {
	const most = 10
	list = slices.Compact(slices.Sorted(slices.Values(list)))
	if len(list) == 0 {
		return nil
	}
	if len(list) > most {
		list = append(list[:most], fmt.Sprintf("and %d more", len(list)-most))
	}
	return []string{text + ": " + strings.Join(list, ", ")}
}

func sourceText(s model.Source) string {
	if s.Range.IsSingleIP() {
		return s.Range.Addr().String()
	}
	return s.String()
}
