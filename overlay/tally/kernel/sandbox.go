package kernel

import (
	"context"
	"net/netip"
	"reflect"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/overlay"
)

const (
	tableName = "swarmnet_flows"
	// priority is behind a policy, and before a source NAT of the workload, which would end the chains of type nat.
	priority      = 90
	loopbackIndex = 1
)

// Sandbox describes a sandbox whose connections are counted.
type Sandbox struct {
	// Subnets are those of its networks in the fabric. All their addresses but the Gateways belong to sandboxes.
	Subnets         []netip.Prefix
	Addrs, Gateways []netip.Addr
	// Tracked is set if another table makes the kernel track its connections.
	Tracked bool
	// NoOutcomes leaves out the counters of handshakes, so that a benchmark can measure their cost.
	NoOutcomes bool
}

// SandboxOf describes a desired sandbox.
func SandboxOf(s overlay.Sandbox, tracked bool) *Sandbox {
	out := &Sandbox{Tracked: tracked}
	for _, i := range s.Interfaces {
		if i.Wish != nil || i.Parent != "" { // other hosts are on such a network, too
			continue
		}
		for _, p := range i.Addrs {
			out.Addrs, out.Subnets = append(out.Addrs, p.Addr()), append(out.Subnets, p.Masked())
		}
		out.Subnets, out.Gateways = append(out.Subnets, i.OnLink...), append(out.Gateways, i.Via...)
	}
	return out
}

// Memo lets Apply skip a table that is in place, without building it. The zero value is empty.
type Memo struct {
	tables  nft.Memo
	applied *Sandbox
}

func (m *Memo) ensure(ctx context.Context, c *nft.Conn, s Sandbox) error {
	if reflect.DeepEqual(m.applied, &s) {
		if _, untouched, err := c.Change(ctx, &m.tables, nil, nil); untouched || err != nil {
			return err
		}
	}
	_, err := c.Ensure(ctx, &m.tables, s.table())
	if err != nil {
		m.applied = nil
	} else if !plan.From(ctx).IsDry() {
		m.applied = &s
	}
	return err
}

// Apply makes the namespace at path count its connections, or no longer if s is nil.
func Apply(ctx context.Context, clocks *nft.Clocks, memo *Memo, path string, s *Sandbox) error {
	return with(clocks, path, func(c *nft.Conn) error {
		if s != nil {
			return memo.ensure(ctx, c, *s)
		}
		if have, err := c.Observe(nft.INet, tableName); err != nil || have == nil {
			return err
		}
		p := plan.From(ctx)
		p.Remove("table inet %s", tableName)
		if p.IsDry() {
			return nil
		}
		return c.Remove(nft.INet, tableName)
	})
}

// Probe returns an error if the kernel cannot count. No table that decides on packets may have counters then.
func Probe() error {
	t := nft.Table{Family: nft.INet, Name: tableName}
	CountRefused(&t)
	return nft.Try(t)
}

// with calls fn with a connection to the namespace at path, or to the host's if path is empty.
func with(clocks *nft.Clocks, path string, fn func(*nft.Conn) error) error {
	if path == "" {
		return nft.WithKept(path, clocks, fn)
	}
	return nft.With(path, clocks, fn)
}

// table counts the members of the sandbox's networks in sets of their own, so that clients outside cannot displace
// them.
func (s Sandbox) table() nft.Table {
	b := builder{&nft.Table{Family: nft.INet, Name: tableName}}
	var members, leaving []nft.Rule
	for _, a := range s.Gateways {
		leaving = append(leaving, rule(nft.DaddrIn(netip.PrefixFrom(a, a.BitLen())), nft.GotoChain(targets)))
	}
	for _, p := range s.Subnets {
		f := families[slices.IndexFunc(families, func(f family) bool { return f.v6 == p.Addr().Is6() })]
		members = append(members, rule(nft.SaddrIn(p), b.count(peers, f), nft.Return()))
		leaving = append(leaving, rule(nft.DaddrIn(p), nft.Return()))
	}
	in := b.counting(clients, members...)
	leaving = append(leaving, rule(nft.GotoChain(b.counting(targets))))
	if s.Tracked {
		s.hookFirstPackets(b, in, leaving)
	} else {
		s.hookAllPackets(b, in, b.chain("leaving", leaving...))
	}
	return *b.Table
}

func (b builder) hook(name, kind string, hook uint32, rules ...nft.Rule) {
	base := &nft.Base{Type: kind, Hook: hook, Priority: priority}
	b.Chains = append(b.Chains, nft.Chain{Name: name, Base: base, Rules: rules})
}

// hookFirstPackets uses chains of type nat, which see only the first packet of a connection. One over loopback passes
// only postrouting. It counts if a virtual address has led the task to itself. Only replies need a filter chain.
func (s Sandbox) hookFirstPackets(b builder, in string, leaving []nft.Rule) {
	rules := []nft.Rule{rule(nft.OIFIsNot(loopbackIndex), nft.GotoChain(b.chain("leaving", leaving...)))}
	for _, a := range s.Addrs {
		own := nft.CTOriginalDaddrIn(netip.PrefixFrom(a, a.BitLen()))
		rules = append(rules, rule(nft.NFProto(a.Is6()), own, nft.Return()))
	}
	for _, p := range s.Subnets {
		rules = append(rules, rule(nft.DaddrIn(p), nft.GotoChain(in)))
	}
	out := b.chain("sent", rules...)
	b.hook("first_in", "nat", unix.NF_INET_LOCAL_IN, opening(in, in)...)
	outTCP := out
	if !s.NoOutcomes {
		notForwarded := nft.IIFIs(0) // the replies to others would not be seen
		outTCP = b.chain("sent_tcp", append([]nft.Rule{rule(notForwarded, b.countSYNs())}, rules...)...)
		b.hook("replies_in", "filter", unix.NF_INET_LOCAL_IN, rule(nft.MaybeSYNOrRST(), b.countReplies()))
	}
	b.hook("first_out", "nat", unix.NF_INET_POST_ROUTING, opening(outTCP, out)...)
}

// hookAllPackets does without conntrack, which would cost far more than counting. A SYN opens a connection, and so does
// a datagram between two ports that have exchanged none lately.
func (s Sandbox) hookAllPackets(b builder, in, out string) {
	add := func(side string, hook uint32, notLoopback nft.Part, next string, first []nft.Rule) {
		var once []nft.Rule
		for _, f := range families {
			known, note := b.recent(f, next == out)
			once = append(once, rule(nft.NFProto(f.v6), known, note, nft.Return()),
				rule(nft.NFProto(f.v6), note, nft.GotoChain(next)))
		}
		datagrams := b.chain("datagrams_"+side, append(once, b.countLost())...)
		opens := rule(notLoopback, nft.GotoChain(b.chain("opening_"+side, opening(next, datagrams)...)))
		b.hook("all_"+side, "filter", hook, append(first, opens)...)
	}
	received := []nft.Rule{rule(nft.TCPAcknowledges(), nft.Accept())}
	sent := slices.Clone(received)
	if !s.NoOutcomes {
		received = []nft.Rule{rule(nft.TCPContinues(), nft.Accept()), rule(nft.TCPAcknowledges(), b.countReplies())}
		sent = append(sent, rule(nft.TCPOpens(), b.countSYNs()))
	}
	add("in", unix.NF_INET_LOCAL_IN, nft.IIFIsNot(loopbackIndex), in, received)
	add("out", unix.NF_INET_LOCAL_OUT, nft.OIFIsNot(loopbackIndex), out, sent)
}
