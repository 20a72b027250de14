package ipam

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Clash is an overlap between a network's subnet and a route on hosts of nodes.
type Clash struct {
	Network string
	Ingress bool // whether it is the ingress network
	Subnet  netip.Prefix
	Route   netip.Prefix
	Nodes   []string // names of the nodes with the route
	More    int      // number of other overlapping routes that are not listed
}

// mostNamed is the maximum number of listed routes for a subnet, and of listed nodes for a route.
const mostNamed = 3

// Clashes returns the overlaps between the subnets of networks and the routes of nodes. They have the order of the
// networks. For each subnet, the routes with the largest overlap come first.
func Clashes(networks []model.Network, nodes iter.Seq[model.Node]) []Clash {
	by := map[netip.Prefix][]string{}
	for n := range nodes {
		for _, r := range n.Description.Routes {
			if names := by[r]; !slices.Contains(names[max(0, len(names)-1):], n.Name()) { // a route may be listed twice, with two metrics
				by[r] = append(names, n.Name())
			}
		}
	}
	for _, names := range by {
		slices.Sort(names)
	}
	networks = slices.SortedFunc(slices.Values(networks), func(a, b model.Network) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) })
	var out []Clash
	for _, n := range networks {
		if n.Spec.LAN { // the nodes are meant to be in its subnets
			continue
		}
		for _, sub := range n.Subnets {
			var of []Clash
			for r, names := range by {
				if r.Overlaps(sub.Prefix) {
					of = append(of, Clash{Network: n.Spec.Name, Ingress: n.Spec.Ingress, Subnet: sub.Prefix, Route: r, Nodes: names})
				}
			}
			slices.SortFunc(of, func(a, b Clash) int {
				return cmp.Or(cmp.Compare(difference(a.Route.Bits(), a.Subnet.Bits()), difference(b.Route.Bits(), b.Subnet.Bits())), a.Route.Compare(b.Route))
			})
			named := map[string]bool{}
			of = slices.DeleteFunc(of, func(c Clash) bool { // the route of a node with the largest overlap suffices
				known := !slices.ContainsFunc(c.Nodes, func(n string) bool { return !named[n] })
				for _, n := range c.Nodes {
					named[n] = true
				}
				return known
			})
			if more := len(of) - mostNamed; more > 0 {
				of = of[:mostNamed]
				of[mostNamed-1].More = more
			}
			out = append(out, of...)
		}
	}
	return out
}

// Both returns the addresses that the subnet and the route have in common.
func (c Clash) Both() netip.Prefix {
	if c.Route.Bits() > c.Subnet.Bits() {
		return c.Route
	}
	return c.Subnet
}

// Part reports whether the route is much wider than the subnet. Then the subnet's addresses are probably not in use
// there.
func (c Clash) Part() bool { return c.Route.Bits() < c.Subnet.Bits() }

// String describes the overlap and its effect.
func (c Clash) String() string {
	nodes := "node " + c.names()
	if len(c.Nodes) > 1 {
		nodes = "nodes " + c.names()
	}
	more := ""
	if c.More > 0 {
		more = fmt.Sprintf(" (and %d more routes)", c.More)
	}
	return fmt.Sprintf("subnet %s of network %s overlaps the host route %s on %s%s: "+
		"containers there cannot reach hosts in %s", c.Subnet, c.Network, c.Route, nodes, more, c.Both())
}

// Note describes the overlap, and names the command that shows its Cure.
func (c Clash) Note() string {
	return fmt.Sprintf("%s; `swarmnet network inspect %s` says what to do", c, c.Network)
}

func (c Clash) names() string {
	if more := len(c.Nodes) - mostNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(c.Nodes[:mostNamed], ", "), more)
	}
	return strings.Join(c.Nodes, ", ")
}

// Cure describes how to resolve the overlap.
func (c Clash) Cure() string {
	flags := "-d overlay"
	if c.Ingress {
		flags += " --ingress --ipv6"
	}
	return fmt.Sprintf("give the network a new subnet, which interrupts its services: remove these, "+
		"run `swarmnet network rm %s` and `swarmnet network create %s %s`, and deploy them again; "+
		"if it still overlaps, choose a free range with `swarmnet cluster update --default-addr-pool CIDR` and repeat",
		c.Network, flags, c.Network)
}
