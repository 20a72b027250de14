package cli

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/view"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) addressCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "address", Short: "Manage floating IPs, which fail over between nodes",
		Long: `Manage floating IPs. Each is held by one node at a time on the nodes' LAN, and serves all published
ports. If that node fails, another takes over, even if all managers are down. For clouds, see
"address create --routed".

"service create --publish published=443,target=443,ip=ADDRESS" publishes a port on one such address
only. Docker has no such commands.`})
	cmd.AddCommand(a.addressCreateCmd(), a.addressLsCmd(), a.addressInspectCmd(), a.addressUpdateCmd(),
		a.addressMoveCmd(), a.addressRmCmd())
	return cmd
}

func addressNames(ctx context.Context, c pb.ControlClient, _ string) (refs []ref, err error) {
	all, err := ops.ListFloatingAddresses(ctx, c)
	for _, f := range all {
		refs = append(refs, ref{f.Spec.Name, string(f.ID)})
	}
	return refs, err
}

// parseConstraints returns constraints in the spelling of a spec.
func parseConstraints(texts []string) (out []string, _ error) {
	for _, text := range texts {
		c, err := model.ParseConstraint(text)
		if err != nil {
			return nil, usageError{err}
		}
		out = append(out, c.String())
	}
	return out, nil
}

const (
	interfaceHelp = "interface to add the IP to (default: the one in its subnet)"
	detachHelp    = "do not wait until a node holds it"
)

func (a *app) addressCreateCmd() *cobra.Command {
	var (
		ips, constraints, labels []string
		spec                     model.FloatingSpec
		detach                   bool
	)
	cmd := &cobra.Command{Use: "create [FLAGS] NAME", DisableFlagsInUseLine: true, Short: "Create a floating IP",
		Long: `Create a floating IP, print its ID, and wait until a node holds it. It must be a free address of
the nodes' LAN. If another host already uses it, the command fails with that host's MAC address.

Every active node that meets the constraints and has a working link in its subnet may hold it.

With --routed, a cloud provider delivers the IP, and only daemons with --floating-hook may hold it.
The managers choose one, which runs "HOOK NAME IP [IP]". The hook must have the IPs routed to its
machine, and exit with 0 within 30 s. It must be idempotent: it runs again after 10 s, and then every
minute. If it fails, another node is chosen, and "address ls" shows its last line. A holder is replaced
only after three failures in a row. Without a quorum of managers, no hook runs and nothing moves.`,
		Example: "  swarmnet address create --ip 192.0.2.100 front\n" +
			"  swarmnet address create --ip 192.0.2.101 --constraint node.role==manager admin",
		Args: exactly("NAME"), ValidArgsFunction: cobra.NoFileCompletions}
	cmd.Flags().StringArrayVar(&ips, "ip", nil, "IP address; repeat for an IPv4 and an IPv6 address that move together")
	cmd.Flags().StringArrayVar(&constraints, "constraint", nil,
		"constraint on the nodes that may hold it, as for a service; repeatable")
	cmd.Flags().StringVar(&spec.Interface, "interface", "", interfaceHelp)
	cmd.Flags().BoolVar(&spec.Routed, "routed", false, "have a cloud provider route it, by the daemons' floating-hook")
	cmd.Flags().StringArrayVarP(&labels, "label", "l", nil, "KEY=VALUE; repeatable")
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, detachHelp)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		spec.Name = args[0]
		if len(ips) == 0 {
			return usagef("--ip is missing: expected a free address of the nodes' LAN")
		}
		for _, text := range ips {
			ip, err := netip.ParseAddr(text)
			if err != nil {
				return usagef("--ip %q: expected an IP address without a prefix length, such as 192.0.2.100", text)
			}
			spec.IPs = append(spec.IPs, ip)
		}
		if spec.Constraints, err = parseConstraints(constraints); err != nil {
			return err
		}
		if spec.Labels, err = parse.Labels("label", labels); err == nil {
			err = spec.Validate()
		}
		if err != nil {
			return usageError{err}
		}
		f, err := a.ops().CreateFloatingAddress(cmd.Context(), spec)
		if err != nil {
			return err
		}
		fmt.Fprintln(a.stdout, f.ID)
		if detach {
			return nil
		}
		return a.awaitHolder(cmd.Context(), f, func(model.FloatingReport) bool { return true })
	}
	return cmd
}

// awaitHolder waits for a holder that accept agrees to, and names it.
func (a *app) awaitHolder(ctx context.Context, f model.FloatingAddress, accept func(model.FloatingReport) bool,
) error {
	r, err := a.ops().AwaitHolder(ctx, f.ID, accept)
	if err == nil {
		fmt.Fprintln(a.stderr, printable(fmt.Sprintf("%s is on %s of node %s", ipsText(f), r.Interface, r.NodeName)))
	}
	return err
}

func ipsText(f model.FloatingAddress) string {
	var texts []string
	for _, ip := range f.Spec.IPs {
		texts = append(texts, ip.String())
	}
	return strings.Join(texts, ", ")
}

func (a *app) addressLsCmd() *cobra.Command {
	type (
		address = model.FloatingAddress
		row     struct {
			ID, Name, IPs, Holder, Interface, Since, Constraints, Problem, Labels string
			Routed                                                                bool `json:",omitzero"`
			rowLabels
		}
	)
	return lsCmd(a, lister[address, row]{
		short:   "List floating IPs",
		long:    "List the floating IPs, each with the node that has last reported holding it.",
		example: "  swarmnet address ls\n  swarmnet address ls --filter holder=n2",
		columns: []column[row]{{"ID", "ID"}, {"NAME", "Name"}, {"ADDRESSES", "IPs"}, {"HOLDER", "Holder"},
			{"SINCE", "Since"}, {"PROBLEM", "Problem"}},
		quiet: func(r row) string { return r.ID },
		list:  func(ctx context.Context, _ listFlags) ([]address, error) { return a.ops().FloatingAddresses(ctx) },
		row: func(f address, noTrunc bool) row {
			r := row{ID: shortID(f.ID, noTrunc), Name: f.Spec.Name, IPs: ipsText(f), Problem: f.Problem(),
				Constraints: strings.Join(f.Spec.Constraints, ","), Labels: labelText(f.Spec.Labels),
				rowLabels: rowLabels{f.Spec.Labels}, Routed: f.Spec.Routed}
			if h, held := f.Holder(); held {
				r.Holder, r.Interface, r.Since = h.NodeName, h.Interface, ago(h.Since, a.now())
			}
			return r
		},
		filters: filter.Table[address]{
			"id":    filter.Prefix(func(f address) string { return string(f.ID) }),
			"name":  filter.Prefix(func(f address) string { return f.Spec.Name }),
			"label": filter.Label(func(f address) map[string]string { return f.Spec.Labels }),
			"holder": filter.Text(func(f address, v string) bool {
				h, _ := f.Holder()
				return h.NodeName == v || string(h.Node) == v
			}),
		},
		nodeKey: "holder",
	})
}

func (a *app) inspectAddress(ctx context.Context, ref string) (any, error) {
	f, err := a.ops().FloatingAddress(ctx, ref)
	if err != nil {
		return nil, err
	}
	holder, _ := f.Holder()
	return view.Of(f).With(view.Of(struct{ Holder, Problem string }{holder.NodeName, f.Problem()})), nil
}

func (a *app) addressInspectCmd() *cobra.Command {
	complete := a.complete(0, addressNames)
	cmd := inspectCmd(a, "ADDRESS", "Show details of floating IPs", complete, a.inspectAddress)
	cmd.Long = `Show details of floating IPs as a JSON array. ADDRESS is a name, an id or an IP address.
Holder is the name of the node that holds it. Reports also has the nodes that fail to take it.
For a routed IP, it has all candidates, and Grant names the node that may run its hook.`
	cmd.Example = "  swarmnet address inspect --format '{{.Holder}}' front"
	return cmd
}

func (a *app) addressUpdateCmd() *cobra.Command {
	var (
		addConstraints, rmConstraints, addLabels, rmLabels []string
		link                                               string
		detach                                             bool
	)
	cmd := &cobra.Command{Use: "update [FLAGS] ADDRESS", DisableFlagsInUseLine: true,
		Short: "Change which nodes may hold a floating IP",
		Long: `Change the constraints, the interface or the labels of a floating IP. If its holder may no longer
hold it, it moves with its open connections. A change after which no node could hold it is refused.`,
		Example: "  swarmnet address update --constraint-add node.hostname!=n1 front",
		Args:    exactly("ADDRESS"), ValidArgsFunction: a.complete(1, addressNames)}
	cmd.Flags().StringArrayVar(&addConstraints, "constraint-add", nil, "constraint to add; repeatable")
	cmd.Flags().StringArrayVar(&rmConstraints, "constraint-rm", nil, "constraint to remove; repeatable")
	cmd.Flags().StringVar(&link, "interface", "", `interface to add the IP to; "": the one in its subnet`)
	cmd.Flags().StringArrayVar(&addLabels, "label-add", nil, "KEY=VALUE to set; repeatable")
	cmd.Flags().StringArrayVar(&rmLabels, "label-rm", nil, "KEY of a label to remove; repeatable")
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, detachHelp)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		added, err := parseConstraints(addConstraints)
		if err != nil {
			return err
		}
		removed, err := parseConstraints(rmConstraints)
		if err != nil {
			return err
		}
		labels, err := parse.Labels("label-add", addLabels)
		if err != nil {
			return usageError{err}
		}
		ctx, relinked := cmd.Context(), cmd.Flags().Changed("interface")
		f, err := a.ops().UpdateFloatingAddress(ctx, args[0], func(s *model.FloatingSpec) error {
			for _, c := range removed {
				if !slices.Contains(s.Constraints, c) {
					return fmt.Errorf("address %s has no constraint %s", s.Name, c)
				}
			}
			s.Constraints = append(slices.DeleteFunc(s.Constraints, func(c string) bool {
				return slices.Contains(removed, c) || slices.Contains(added, c)
			}), added...)
			if relinked {
				s.Interface = link
			}
			s.Labels, err = editLabels(s.Labels, labels, rmLabels)
			return err
		})
		if err != nil {
			return err
		}
		fmt.Fprintln(a.stdout, args[0])
		if detach || len(added) == 0 && !relinked {
			return nil
		}
		nodes, err := a.ops().Nodes(ctx)
		if err != nil {
			return err
		}
		return a.awaitHolder(ctx, f, func(r model.FloatingReport) bool {
			excluded := func(n ops.Node) bool { return n.ID == r.Node && !f.Spec.Matches(n.Node) }
			return !slices.ContainsFunc(nodes, excluded) && (link == "" || r.Interface == link)
		})
	}
	return cmd
}

func (a *app) addressMoveCmd() *cobra.Command {
	var detach bool
	cmd := &cobra.Command{Use: "move [FLAGS] ADDRESS [NODE]", DisableFlagsInUseLine: true,
		Short: "Move a floating IP to another node",
		Long: `Move a floating IP to NODE, or to any other eligible node, and wait until it has moved. Clients other
than the old and the new holder see no failed request. Open TCP connections to published ports
continue through the old holder for up to ten minutes, but those that it opened itself time out.
A routed IP stays with the old holder until the new one's hook has succeeded. Its connections break.

The IP stays on the new node until that node fails or is drained. Use constraints to restrict it to
certain nodes.`,
		Example: "  swarmnet address move front\n  swarmnet address move front n2",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return nil
			}
			return exactly("ADDRESS", "NODE")(cmd, args)
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return a.complete(1, addressNames)(cmd, args, prefix)
			}
			return a.complete(2, nodeNames)(cmd, args, prefix)
		}}
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "do not wait until it has moved")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		to := ""
		if len(args) > 1 {
			n, err := a.ops().GetNode(cmd.Context(), args[1])
			if err != nil {
				return err
			}
			to = n.GetId()
		}
		f, err := a.ops().MoveFloatingAddress(cmd.Context(), args[0], to)
		if err != nil {
			return err
		}
		fmt.Fprintln(a.stdout, args[0])
		if detach {
			return nil
		}
		return a.awaitHolder(cmd.Context(), f, func(r model.FloatingReport) bool {
			return string(r.Node) == to || to == "" && r.Node != f.Move.From
		})
	}
	return cmd
}

func (a *app) addressRmCmd() *cobra.Command {
	return &cobra.Command{Use: "rm ADDRESS…", Aliases: []string{"remove"}, Short: "Remove floating IPs",
		Long: "Remove floating IPs, which drops their connections. An IP cannot be removed while a service\n" +
			"publishes a port on it with ip=.",
		Example: "  swarmnet address rm front",
		Args:    atLeast("ADDRESS"), ValidArgsFunction: a.complete(0, addressNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.eachAtOnce(args, func(ref string) error { return a.ops().RemoveFloatingAddress(cmd.Context(), ref) })
		}}
}
