package kernel

import (
	"cmp"
	"errors"
	"math"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
)

// A host with several uplinks chooses among them by rules such as `from 198.51.100.7 lookup 100`. Replies of published
// ports miss these rules, because they still have the fabric's address when the host routes them. So they get a mark
// for the address that the client has asked for, and each rule gets a copy that matches this mark. A host without such
// rules gets neither marks nor copies.

// firstSourceMark is the mark of the first source prefix. The others follow.
const firstSourceMark = 0x77000000

// sourcePrefixes returns the different sources of rules, the longest prefix first.
func sourcePrefixes(rules []nl.Rule) (out []netip.Prefix) {
	for _, r := range rules {
		out = append(out, r.From.Masked())
	}
	slices.SortFunc(out, func(a, b netip.Prefix) int { return cmp.Or(b.Bits()-a.Bits(), a.Addr().Compare(b.Addr())) })
	return slices.Compact(out)
}

// fabricAddr returns the fabric's address as a prefix of full length.
func (u Uplink) fabricAddr(v6 bool) netip.Prefix {
	if v6 {
		return netip.PrefixFrom(u.Fabric6.Addr(), 128)
	}
	return netip.PrefixFrom(u.Fabric4.Addr(), 32)
}

// copySourceRules returns our copies of the host's rules. The mark of a prefix gets every rule that covers the prefix.
func copySourceRules(up Uplink, rules []nl.Rule) (out []nl.Rule) {
	for i, p := range sourcePrefixes(rules) {
		for _, r := range rules {
			if r.From.Bits() <= p.Bits() && r.From.Contains(p.Addr()) {
				r.From, r.Mark, r.Mask = up.fabricAddr(r.V6), firstSourceMark+uint32(i), math.MaxUint32
				out = append(out, r)
			}
		}
	}
	return out
}

// rulesToFabric returns rules that keep the host's rules from sending its own packets for the fabric to an uplink.
// Otherwise, the host could not reach its published ports at such a source address, nor reply to a sandbox from it:
//
//	99:  from 198.51.100.7 to 169.254.77.2 lookup main
//	99:  from 198.51.100.7 to 172.18.0.0/24 lookup main  for each node-local network
//	100: from 198.51.100.7 lookup 100                    the host's rule
func rulesToFabric(up Uplink, d overlay.Desired, rules []nl.Rule) (out []nl.Rule) {
	behindLink := []netip.Prefix{up.fabricAddr(false), up.fabricAddr(true)}
	for _, n := range d.Networks {
		for _, gateway := range n.Addrs {
			if n.VNI.Local() {
				behindLink = append(behindLink, gateway.Masked())
			}
		}
	}
	for _, from := range sourcePrefixes(rules) {
		isOfSandboxes := func(p netip.Prefix) bool { return p.Bits() <= from.Bits() && p.Contains(from.Addr()) }
		if slices.ContainsFunc(behindLink, isOfSandboxes) {
			continue
		}
		// The kernel lists rules by their priority.
		first := rules[slices.IndexFunc(rules, func(r nl.Rule) bool { return r.From.Masked() == from })]
		for _, to := range behindLink {
			if to.IsValid() && to.Addr().Is6() == first.V6 {
				out = append(out, nl.Rule{V6: first.V6, Priority: max(first.Priority-1, 0), From: from, To: to, Table: unix.RT_TABLE_MAIN})
			}
		}
	}
	return out
}

// sourceChains returns the chains that mark packets of published ports:
//
//	prerouting, after nat: iifname swarmnet0 ct direction reply goto sources
//	                       iifname != swarmnet0 ip daddr 169.254.77.2 goto sources   for the reverse path filter
//	sources:               meta mark != 0 accept                                     another program's marks stay
//	                       ct status snat accept                                     the client is a sandbox here
//	                       ct original ip daddr 198.51.100.7 meta mark set 0x77000000 accept
func sourceChains(up Uplink, prefixes []netip.Prefix) []nft.Chain {
	if len(prefixes) == 0 {
		return nil
	}
	sources := nft.Chain{Name: "sources"}
	sources.Rules = []nft.Rule{rule(nft.Marked(), nft.Accept()), rule(nft.CTSNAT(), nft.Accept())}
	for i, p := range prefixes {
		mark := nft.SetMark(firstSourceMark + uint32(i))
		sources.Rules = append(sources.Rules, rule(nft.CTOriginalDaddrIn(p), mark, nft.Accept()))
	}
	const afterDstNAT = -90
	pre := nft.Chain{Name: "prerouting"}
	pre.Base = &nft.Base{Type: "filter", Hook: unix.NF_INET_PRE_ROUTING, Priority: afterDstNAT}
	next := nft.GotoChain(sources.Name)
	pre.Rules = []nft.Rule{rule(nft.IIFName(HostLink), nft.CTReply(), next)}
	for _, p := range []netip.Prefix{up.fabricAddr(false), up.fabricAddr(true)} {
		if p.IsValid() {
			pre.Rules = append(pre.Rules, rule(nft.IIFNot(HostLink), nft.DaddrIn(p), next))
		}
	}
	return []nft.Chain{pre, sources}
}

// syncSourceRules reads the host's rules, updates ours, and stores the prefixes for the host's table.
func (f *Fabric) syncSourceRules(c *conns, d overlay.Desired) error {
	rules, err := c.host.SourceRules()
	if err != nil {
		return err
	}
	if !slices.Equal(rules, f.sourceRules) {
		c.plan.ExpectChanges() // ours follow the host's, which is no drift
	}
	if !c.plan.IsDry() {
		f.sourceRules = rules
	}
	f.sourcePrefixes = sourcePrefixes(rules)
	ours := slices.Concat(rulesToFabric(c.uplink, d, rules), copySourceRules(c.uplink, rules))
	if err := ensureRoutingRules(c.host, ours); err != nil || len(rules) == 0 {
		return err
	}
	return f.enableSrcValidMark(c)
}

// enableSrcValidMark makes a strict reverse path filter consider marks, on the interfaces with an address in
// f.sourcePrefixes. Otherwise it drops the requests that arrive by another uplink.
func (f *Fabric) enableSrcValidMark(c *conns) error {
	links, err := c.host.Links()
	if err != nil {
		return err
	}
	mode := func(link string) string {
		v, _ := c.host.GetSysctl("net/ipv4/conf/" + link + "/rp_filter") // the interface may be gone
		return v
	}
	var settings [][2]string
	all := mode("all")
	for _, l := range links {
		if max(all, mode(l.Name)) != "1" {
			continue
		}
		addrs, err := c.host.Addrs(l.Index)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(addrs, func(p netip.Prefix) bool { return slices.ContainsFunc(f.sourcePrefixes, p.Overlaps) }) {
			settings = append(settings, [2]string{"net/ipv4/conf/" + l.Name + "/src_valid_mark", "1"})
		}
	}
	return c.host.Sysctls(settings)
}

// ensureRoutingRules makes want our only rules on the host. It deletes first, because the kernel mistakes a new rule
// for an existing one that has further conditions.
func ensureRoutingRules(host *nl.Conn, want []nl.Rule) error {
	have, err := host.Rules()
	if err != nil {
		return err
	}
	for _, r := range have {
		if !slices.Contains(want, r) {
			err = errors.Join(err, host.DelRule(r))
		}
	}
	for _, r := range want {
		if !slices.Contains(have, r) {
			err = errors.Join(err, host.AddRule(r))
		}
	}
	return err
}
