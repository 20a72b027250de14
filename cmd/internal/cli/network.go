package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

func (a *app) networkCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "network", Short: "Manage node-local and cluster networks"})
	cmd.AddCommand(a.networkCreateCmd(), a.networkLsCmd(), a.networkInspectCmd(), a.networkUpdateCmd(), a.networkRmCmd(),
		a.networkPruneCmd(), a.networkConnectCmd(), a.networkDisconnectCmd(), a.networkEndpointsCmd())
	return cmd
}

func (a *app) networkCreateCmd() *cobra.Command {
	var (
		s                                            model.NetworkSpec
		ipv4                                         bool
		scope                                        string
		labels, opts, subnets, gateways, ranges, aux []string
	)
	cmd := &cobra.Command{Use: "create NETWORK", Short: "Create a network", Args: exactly("NETWORK"),
		Long: `Create a network. The driver decides its kind, and whether it exists only on this node or in the
whole cluster:

` + driverHelp() + `
Every network has IPv4. With --ipv6 it also has IPv6, and then names, virtual IPs and
published ports have both. Ports in ingress mode have IPv6 if the ingress network has it. The one
that a new cluster gets does. On a host without IPv4, --ipv6 is the default for bridge and overlay
networks that are not internal.

Without --subnet, a subnet is chosen that does not overlap the routes of any host that the network
may reach. A given subnet of an overlay may overlap them. The command then names the nodes and their
routes.

With --scope cluster, a macvlan network puts services on the LAN with that --subnet. The managers
assign addresses only from --ip-range, which no DHCP server may use. Without a range, each service
chooses its address with ip=. The parent is optional: each node uses its interface in the subnet, and
a node without one gets no such task. An outbound-only node needs a constraint, because homes have
the same subnets. The network has no virtual IPs, is never encrypted, and excludes --allow-to.

--config-from copies the subnets and options of a --config-only network of this node. In a cluster,
these hold for all nodes, but each node takes the parent from its own network of that name.

Like docker network create. --opt also accepts Docker's names of options.`,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !ipv4 {
				return fmt.Errorf("a network without IPv4 is not supported: omit --ipv4=false; with --ipv6 it has both, and its members may use IPv6 alone")
			}
			var err error
			s.Name = args[0]
			if s.Labels, err = parse.Labels("label", labels); err == nil {
				if s.Options, err = parse.Labels("opt", opts); err == nil {
					s.IPAM, err = parse.IPAM(subnets, gateways, ranges, aux)
				}
			}
			if err != nil {
				return usageError{err}
			}
			if s, err = dockerspec.InScope(s, scope); err != nil {
				return usageError{err}
			}
			if s.Ingress && s.Driver != model.DriverOverlay {
				return usagef("--ingress requires -d overlay: the routing mesh is the cluster's")
			}
			if s.Encrypted && s.Driver != model.DriverOverlay {
				return usagef("--encrypted requires -d overlay: only traffic between nodes is encrypted")
			}
			if s.Multicast && s.Driver != model.DriverOverlay {
				return usagef("--multicast requires -d overlay: within one node, multicast always works")
			}
			if err := ownlabels.Network.Check(s.Labels, nil); err != nil {
				return usageError{err}
			}
			if !cmd.Flags().Changed("ipv6") {
				s.IPv6 = a.ops().NeedsIPv6(cmd.Context(), s)
			}
			id, err := a.ops().CreateNetwork(cmd.Context(), s)
			if err != nil {
				return err
			}
			a.warn(ops.ConfigWarnings(s))
			a.warn(a.ops().RuleWarnings(cmd.Context(), id, s))
			a.noteNewNetwork(cmd.Context(), s)
			fmt.Fprintln(a.stdout, id)
			return nil
		}}
	f := cmd.Flags()
	f.StringVarP(&s.Driver, "driver", "d", model.DriverBridge, strings.Join(driver.Makeable(), ", "))
	f.BoolVar(&s.Internal, "internal", false, "block access to other networks")
	f.BoolVar(&s.Attachable, "attachable", false, "allow standalone containers to attach; only overlays need it")
	f.BoolVar(&s.Encrypted, "encrypted", false, "overlay: encrypt the traffic between nodes with WireGuard")
	f.BoolVar(&s.Multicast, "multicast", false, "overlay: multicast and broadcast reach the members on all nodes")
	f.BoolVar(&s.Ingress, "ingress", false, "overlay: use this network for ports in ingress mode")
	f.BoolVar(&ipv4, "ipv4", true, "add an IPv4 subnet; =false is refused")
	f.BoolVar(&s.IPv6, "ipv6", false, "add an IPv6 subnet: that of --subnet, or one of unique local addresses")
	f.StringArrayVar(&subnets, "subnet", nil, "ADDRESS/LENGTH; repeatable; several of one family only for an overlay")
	f.StringArrayVar(&gateways, "gateway", nil, "gateway address, within one of the subnets")
	f.StringArrayVar(&ranges, "ip-range", nil, "part of a subnet to allocate addresses from")
	f.StringArrayVar(&aux, "aux-address", nil, "NAME=ADDRESS that is never allocated")
	f.StringArrayVarP(&opts, "opt", "o", nil, "KEY=VALUE option of the driver")
	f.StringArrayVar(&labels, "label", nil, "KEY=VALUE")
	f.StringVar(&scope, "scope", "", "macvlan: node (local) or cluster (swarm); the default is node")
	f.BoolVar(&s.ConfigOnly, "config-only", false, "only hold settings on this node, for --config-from")
	f.StringVar(&s.ConfigFrom, "config-from", "", "take the subnets and options of this config-only network")
	a.mustCompleteFlag(cmd, "scope",
		cobra.FixedCompletions([]string{"node", "cluster", "local", "swarm"}, cobra.ShellCompDirectiveNoFileComp))
	a.mustCompleteFlag(cmd, "config-from", a.completeNetworks(func(n network) bool { return n.Spec.ConfigOnly }))
	a.mustCompleteFlag(cmd, "driver", completeDrivers)
	a.mustCompleteFlag(cmd, "opt", func(_ *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return completeOptions(s.Driver, prefix)
	})
	return cmd
}

func (a *app) networkLsCmd() *cobra.Command {
	type row struct {
		ID, Name, Driver, Scope, VNI, Subnets, IPv6, Internal, Labels, CreatedAt string
		rowLabels
	}
	var note error
	cmd := lsCmd(a, lister[network, row]{
		short: "List the networks of this node and of its cluster",
		long: `List the networks of this node and of its cluster.

Like docker network ls. SCOPE is node or cluster; the scope filter also accepts Docker's words local
and swarm. With the filter dangling=true, the networks are listed that "swarmnet network prune"
would remove.`,
		example: "  swarmnet network ls --filter driver=overlay\n  swarmnet network ls --format '{{.Name}} {{.Subnets}}'",
		columns: []column[row]{{"NETWORK ID", "ID"}, {"NAME", "Name"}, {"DRIVER", "Driver"}, {"SCOPE", "Scope"}},
		quiet:   func(r row) string { return r.ID },
		list: func(ctx context.Context, given listFlags) ([]network, error) {
			set, err := a.ops().Networks(ctx, ops.FilteredBy(given.filters, "id", "label"))
			note = set.ClusterErr
			if err == nil && given.filters.Has("dangling") {
				err = a.ops().MarkUsed(ctx, set)
			}
			return set.All, err
		},
		row: func(n network, noTrunc bool) row {
			var subnets []string
			for _, s := range n.Subnets {
				subnets = append(subnets, s.Prefix.String())
			}
			r := row{ID: shortID(n.ID, noTrunc), Name: n.Spec.Name, Driver: n.Spec.Driver, Scope: n.Scope(), Subnets: strings.Join(subnets, ","),
				IPv6: fmt.Sprint(n.Spec.IPv6), Internal: fmt.Sprint(n.Spec.Internal), Labels: labelText(n.Spec.Labels), CreatedAt: n.Meta.CreatedAt.UTC().Format("2006-01-02 15:04:05 MST")}
			r.labels = n.Spec.Labels
			if !n.VNI.Local() && n.VNI != 0 && !n.Spec.LAN {
				r.VNI = n.VNI.String()
			}
			return r
		},
		filters: ops.NetworkFilters(),
	})
	inner := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := inner(cmd, args)
		switch {
		case err != nil || note == nil:
			return err
		case status.Code(note) == codes.FailedPrecondition: // a worker: it is no failure that managers know more
			fmt.Fprintf(a.stderr, "The cluster's networks are not listed: %s\n", explain(note))
			return nil
		}
		return fmt.Errorf("the cluster's networks are not listed: %s", explain(note))
	}
	return cmd
}

func labelText(m map[string]string) string {
	var out []string
	for _, k := range sortedKeys(m) {
		out = append(out, k+"="+m[k])
	}
	return strings.Join(out, ",")
}

func (a *app) networkRmCmd() *cobra.Command {
	return &cobra.Command{Use: "rm NETWORK…", Aliases: []string{"remove"}, Short: "Remove networks", Args: atLeast("NETWORK"), ValidArgsFunction: a.completeNetworks(userMade),
		Long: `Remove networks that are not in use. If the last tasks on a network are being stopped, as after
"service rm", wait for them for up to 30 seconds.

Like docker network rm. A network that is in use or predefined is refused, and there is no --force.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.removeEach(args, func(ref string) error {
				n, err := a.ops().Network(cmd.Context(), ref)
				if err != nil {
					return err
				}
				return a.ops().RemoveNetwork(cmd.Context(), n)
			})
		}}
}

func (a *app) networkPruneCmd() *cobra.Command {
	flags := pruneFlags{kind: ops.PruneOfNetworks}
	cmd := &cobra.Command{Use: "prune", Short: "Remove all networks that are not in use", Args: exactly(), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Remove all networks of this node and of its cluster that are not in use, and list them. Predefined
networks stay. A stopped container still uses its networks.

Like docker network prune. If there is no terminal for the confirmation, --force is needed.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := flags.confirm(a, func(ops.Prune) string { return "this removes all networks that are not in use" })
			if err != nil {
				return err
			}
			set, err := a.ops().Networks(cmd.Context(), p.Selector())
			if err != nil {
				return err
			}
			return a.pruneNetworks(cmd.Context(), set, p)
		}}
	flags.add(a, cmd)
	return cmd
}

// confirm asks for confirmation. Without a terminal, it returns an error.
func (a *app) confirm(what string) error {
	f, ok := a.stdin.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return usagef("%s, and there is no terminal to confirm it: use --force", what)
	}
	fmt.Fprintf(a.stdout, "%s. Go on? [y/N] ", title(what))
	var answer string
	if _, err := fmt.Fscanln(f, &answer); err != nil && !errors.Is(err, io.EOF) {
		answer = "" // an empty line
	}
	if a := strings.ToLower(answer); a != "y" && a != "yes" {
		return errors.New("nothing was removed")
	}
	return nil
}
