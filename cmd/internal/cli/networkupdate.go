package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// These values of --subnet-add stand for a free subnet of IPv4 and of IPv6.
const freeIPv4, freeIPv6 = "auto", "auto6"

type subnetFlags struct{ add, remove, gateways, ranges, aux []string }

func (a *app) networkUpdateCmd() *cobra.Command {
	var (
		f        subnetFlags
		settings settingFlags
		detach   bool
	)
	overlays := func(n network) bool { return !n.Local }
	cmd := &cobra.Command{Use: "update NETWORK", Short: "Change the settings or subnets of a network in use",
		Args: exactly("NETWORK"),
		Long: `Change the settings or the subnets of a network of the cluster, also of the ingress network. It may
be in use. The command waits until every live node has applied the change, and shows what is pending.
If you interrupt the command, the change continues.

Only --internal ends connections or replaces tasks. Connections that leave the network are reset.
Tasks that need another way out, for a published port or another network, follow their update policy.

A network cannot change its name, driver, VNI or multicast, and cannot lose IPv6.

Members of all subnets reach each other directly. A new subnet is used once the nodes have learned of
it. The command then prints the network's subnets.

A removed subnet is closed immediately: no more addresses are allocated from it. It is deleted when
the last one is released. The command and "network inspect" show what still uses them, and how to move
them. Adding the subnet again opens it.`,
		Example: `  swarmnet network update --encrypted app
  swarmnet network update --internal --label-add tier=data db
  swarmnet network update --subnet-add auto app
  swarmnet network update --subnet-add 10.255.0.0/20 ingress
  swarmnet network update --subnet-rm 10.255.0.0/20 ingress`,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return a.completeNetworks(overlays)(cmd, args, prefix)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			change, err := f.change()
			if err != nil {
				return usageError{err}
			}
			if change.IsZero() && !settings.any() {
				return usagef("nothing to change: give a setting such as --encrypted, or --subnet-add or --subnet-rm")
			}
			return a.updateNetwork(cmd.Context(), args[0], &settings, change, detach)
		}}
	settings.add(a, cmd)
	fl := cmd.Flags()
	fl.StringArrayVar(&f.add, "subnet-add", nil,
		"ADDRESS/LENGTH, or auto or auto6 for a free IPv4 or IPv6 subnet; repeatable")
	fl.StringArrayVar(&f.remove, "subnet-rm", nil, "ADDRESS/LENGTH of a subnet to close and remove; repeatable")
	fl.StringArrayVar(&f.gateways, "gateway", nil, "gateway address, within one of the new subnets")
	fl.StringArrayVar(&f.ranges, "ip-range", nil, "part of a new subnet to allocate addresses from")
	fl.StringArrayVar(&f.aux, "aux-address", nil, "NAME=ADDRESS in a new subnet that is never allocated")
	fl.BoolVarP(&detach, "detach", "d", false, "do not wait for the nodes")
	a.addTimeoutFlag(cmd)
	a.mustCompleteFlag(cmd, "subnet-add", completeValues(freeIPv4, freeIPv6))
	a.mustCompleteFlag(cmd, "subnet-rm", a.completeSubnets)
	return cmd
}

func (f subnetFlags) change() (c model.SubnetChange, err error) {
	var named []string
	for _, s := range f.add {
		switch _, err := parse.Prefix("subnet-add", s); {
		case s == freeIPv4:
			c.Add = append(c.Add, model.IPAMConfig{})
		case s == freeIPv6:
			c.AddFreeIPv6++
		case err != nil && strings.Contains(s, "/"):
			return c, err
		case err != nil:
			return c, fmt.Errorf("%w; %s and %s stand for a free one", err, freeIPv4, freeIPv6)
		default:
			named = append(named, s)
		}
	}
	if len(named) == 0 && len(f.gateways)+len(f.ranges)+len(f.aux) > 0 {
		return c, fmt.Errorf("--gateway, --ip-range and --aux-address need --subnet-add ADDRESS/LENGTH")
	}
	for _, s := range f.remove {
		p, err := parse.Prefix("subnet-rm", s)
		if err != nil {
			return c, err
		}
		c.Remove = append(c.Remove, p)
	}
	wishes, err := parse.IPAM(named, f.gateways, f.ranges, f.aux)
	c.Add = append(wishes, c.Add...)
	return c, err
}

// updateNetwork changes the settings, and then the subnets. If either would be refused, it changes nothing.
func (a *app) updateNetwork(ctx context.Context, ref string, f *settingFlags, subnets model.SubnetChange, detach bool) error {
	was, err := a.ops().Network(ctx, ref)
	if err != nil {
		return err
	}
	if !f.any() {
		return a.changeSubnets(ctx, was, subnets, detach)
	}
	if err := a.checkPlainText(ctx, f, was); err != nil {
		return err
	}
	var firstIPv6 []model.IPAMConfig
	if f.ipv6 && !was.Spec.IPv6 {
		firstIPv6, subnets = takeFirstIPv6(subnets)
	}
	changeSettings := func(c ops.Client) error {
		return c.ChangeNetwork(ctx, was, func(s *model.NetworkSpec) error {
			s.IPAM = append(s.IPAM, firstIPv6...)
			return f.apply(s)
		})
	}
	if !subnets.IsZero() {
		reasons, err := a.ops().Check(ctx, []func(ops.Client) error{changeSettings, func(c ops.Client) error {
			_, err := c.ChangeSubnets(ctx, was, subnets)
			return err
		}})
		if err != nil {
			return err
		}
		if reason := cmp.Or(reasons...); reason != "" {
			return errors.New(reason)
		}
	}
	if err := changeSettings(a.ops()); err != nil {
		return err
	}
	if subnets.IsZero() {
		fmt.Fprintln(a.stdout, was.Spec.Name)
	} else if err := a.changeSubnets(ctx, was, subnets, detach); err != nil {
		return err
	}
	if detach {
		return nil
	}
	return a.ops().AwaitNetworks(ctx, a.note, ops.NetworkGoal{Network: was, IsMet: f.areMetBy})
}

// takeFirstIPv6 takes the subnets with which a network gains IPv6 out of a change. Without a named one, it gets a free one.
func takeFirstIPv6(c model.SubnetChange) (first []model.IPAMConfig, rest model.SubnetChange) {
	rest = c
	rest.Add = nil
	for _, wish := range c.Add {
		if wish.Subnet.Addr().Is6() {
			first = append(first, wish)
		} else {
			rest.Add = append(rest.Add, wish)
		}
	}
	if len(first) == 0 && rest.AddFreeIPv6 > 0 {
		rest.AddFreeIPv6--
	}
	return first, rest
}

func (a *app) changeSubnets(ctx context.Context, was ops.Network, change model.SubnetChange, detach bool) error {
	added, err := a.ops().ChangeSubnets(ctx, was, change)
	if err != nil {
		return err
	}
	asked, changed := slices.Clone(added.Subnets), slices.Clone(change.Remove)
	added.Subnets = slices.DeleteFunc(added.Subnets, func(s model.Subnet) bool { return !s.Adding })
	for _, sub := range added.Subnets {
		changed = append(changed, sub.Prefix)
	}
	a.noteClashes(ctx, added)
	patience := a.ops().Limit()
	if detach {
		patience = 0
	}
	n, err := a.ops().AwaitSubnets(ctx, was.ID, patience)
	if err != nil {
		return err
	}
	for _, sub := range n.Subnets {
		switch {
		case sub.Adding:
			fmt.Fprintln(a.stdout, sub.Prefix, "adding")
		case sub.Removing:
			fmt.Fprintln(a.stdout, sub.Prefix, "removing")
		default:
			fmt.Fprintln(a.stdout, sub.Prefix)
		}
	}
	a.notes(slices.Concat(n.Notes(), n.NearlyFull()))
	switch {
	case detach:
	case n.AddsSubnet():
		return fmt.Errorf("%s: the nodes have not learnt the subnet; it opens by itself when they have, or are down",
			a.ops().NoProgress())
	case !slices.Equal(openSubnets(n.Subnets, changed), openSubnets(asked, changed)):
		return was.Overtaken()
	}
	return nil
}

// openSubnets returns those of some prefixes that are subnets, and not closed.
func openSubnets(subnets []model.Subnet, prefixes []netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool {
		return !slices.ContainsFunc(subnets, func(s model.Subnet) bool { return s.Prefix == p && !s.Removing })
	})
}

// completeSubnets completes the subnets of the network that the command names, or else of all overlay networks.
func (a *app) completeSubnets(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(context.Background(), completeTime)
	defer cancel()
	set, _ := a.ops().Networks(ctx, firstOrAll(args)) // without an answer there is nothing to offer
	var all []string
	for _, n := range set.All {
		for _, sub := range n.Subnets {
			if !n.Local && !sub.Removing && (len(args) == 0 || args[0] == n.Spec.Name) {
				all = append(all, sub.Prefix.String())
			}
		}
	}
	return completeValues(all...)(cmd, args, prefix)
}

func (a *app) notes(lines []string) {
	for _, line := range lines {
		a.note(line)
	}
}

// noteFullNetworks warns of the networks of a service that are nearly full.
func (a *app) noteFullNetworks(ctx context.Context, changed ops.Change) {
	s, _ := wire.ServiceSpecFromProto(changed.GetSpec()) // a spec that this version cannot read gets no note
	anyOf := ops.Attached(s.Networks)
	anyOf.Ingress = slices.ContainsFunc(s.Ports, func(p model.PortSpec) bool { return p.Mode == model.PublishIngress })
	if anyOf.Ingress || len(s.Networks) > 0 {
		a.notes(a.ops().FullNetworks(ctx, anyOf))
	}
}
