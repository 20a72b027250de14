package doctor

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// Firewalls returns the host's chains, for clients on an interface.
func (f Facts) Firewalls(outside string) firewall.Host {
	h := firewall.Host{Arriving: f.Arriving, Forwarding: f.Forwarding, Outgoing: f.Outgoing,
		Translating: f.Translating, TranslatingOwn: f.TranslatingOwn,
		Outside: outside, Link: f.HostLink, LinkOfAddr: f.LinkOfAddr}
	if !f.FirewallOff {
		h.Incoming = f.Incoming
	}
	return h
}

// outside returns the interface on which clients from the internet arrive.
func (f Facts) outside() string { return cmp.Or(f.DefaultLink, f.Underlay.Name) }

// exposedPorts notes published ports that a firewall only seems to protect, and lists those that it restricts. Ports
// with the same cause share a finding, whose cure is for the first.
func exposedPorts(f Facts) (out []Finding) {
	const check = "exposed-port"
	skipped := slices.ContainsFunc(f.Skipped, func(x Finding) bool { return x.Check == "firewall" })
	if skipped || unreadableChains(f) != nil {
		return nil // a chain that was not read may protect them
	}
	host := f.Firewalls(f.outside())
	ports := map[string][]string{} // by the text of the finding
	seen := map[[2]string]bool{}   // so that the second address family repeats nothing
	add := func(p firewall.Published, x Finding) {
		key := [2]string{p.String(), string(x.Verdict)}
		if seen[key] {
			return
		}
		seen[key] = true
		if ports[x.Found] == nil {
			out = append(out, x)
		}
		ports[x.Found] = append(ports[x.Found], p.String())
	}
	for _, p := range f.Published {
		if p.Private && !f.hasOutside(p.HostIP) {
			continue // see privatePorts
		}
		if _, isClosed := f.Firewalls(f.linkOf(p)).Forgotten(p); isClosed || host.StrictlyRejects(p) {
			continue // see ClosedPorts
		}
		if rule := host.Restriction(p); rule != "" {
			add(p, Finding{check, OK, "restricted by " + rule, ""})
			continue
		}
		b, found := host.Bypassed(p)
		if keptPrivate := b.General && (p.Private || p.HostIP.IsPrivate()); !found || keptPrivate {
			continue
		}
		cure := cmp.Or(b.Cure, host.Close(p))
		if b.General {
			cure = "if a port is meant to be private, " + cure + ". If it is public, a rule that accepts it clears this note"
		}
		add(p, Finding{check, Note, "open despite " + b.Rule + ": " + b.Why, cure})
	}
	for i, x := range out {
		out[i].Found = some(ports[x.Found]) + ": " + x.Found
	}
	return out
}

// privateNetworks notes rules for Docker that take our containers for clients on the internet.
func privateNetworks(f Facts) (out []Finding) {
	for _, c := range f.Forwarding {
		for _, from := range f.FabricAddrs {
			inUse := f.HasFabric && (from.Is4() || f.NeedsIPv6)
			if rule := c.CutsOff(f.HostLink, from); rule != "" && inUse {
				// Those on bridge networks have addresses of their own.
				found := "containers on overlay networks cannot reach private networks: " + rule + " drops their packets, which come from "
				out = append(out, Finding{"firewall", Note, found + from.String(), c.LetLeave(f.HostLink)})
			}
		}
	}
	return out
}
