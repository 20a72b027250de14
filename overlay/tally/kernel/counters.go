// Package kernel counts connections in nftables sets that rules fill, and reads them. Each connection is counted where
// it ends: in the server's sandbox, at the rule that refuses it, or in the client's sandbox if it leaves the networks.
package kernel

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/overlay/tally"
)

// Sizes of sets. The kernel allocates a set's hash table at once, for 4/3 of the size, rounded up to a power of two.
const (
	maxPeers     = 3072
	maxAddresses = 1536
	maxPorts     = 96
	maxRecent    = 3072
)

// recentFor is longer than the longest pause between two SYNs of one attempt, which is 64 s.
const recentFor = 72 * time.Second

// Names of counting sets. 4 or 6 follows, or _rest for the set without addresses. All but peers are also the names
// of the chains that fill them.
const (
	peers     = "seen_peers"
	clients   = "seen_clients"
	targets   = "seen_targets"
	refused   = "seen_refused"
	emptyVIP  = "seen_vips"
	emptyPort = "seen_ports"
	syns      = "seen_syns"
	accepts   = "seen_accepts"
	resets    = "seen_resets"
	rest      = "_rest"
)

// lost is the chain that counts the connections without a place in a set.
const lost = "seen_lost"

var places = map[string]tally.Place{
	peers: tally.Inbound, clients: tally.Inbound, targets: tally.Outbound, refused: tally.Policy,
	emptyVIP: tally.EmptyVIP, emptyPort: tally.EmptyPort,
	syns: tally.SentSYN, accepts: tally.GotAccept, resets: tally.GotReset,
}

type family struct {
	v6     bool
	suffix string
	addr   nft.Type
}

var families = []family{{false, "4", nft.TypeIPv4}, {true, "6", nft.TypeIPv6}}

func rule(parts ...nft.Part) nft.Rule { return nft.R(nft.INet, parts...) }

// builder adds to a table.
type builder struct{ *nft.Table }

// set adds a set, unless the table has it, and returns its name.
func (b builder) set(name string, size uint32, timeout time.Duration, key nft.Type) string {
	if !slices.ContainsFunc(b.Sets, func(s nft.Set) bool { return s.Name == name }) {
		b.Sets = append(b.Sets, nft.Set{Name: name, Key: key, Dynamic: size, Timeout: timeout})
	}
	return name
}

// chain adds a chain and returns its name.
func (b builder) chain(name string, rules ...nft.Rule) string {
	b.Chains = append(b.Chains, nft.Chain{Name: name, Rules: rules})
	return name
}

// count counts a packet by its protocol, its port and the address of the other end.
func (b builder) count(name string, f family) nft.Part {
	set := func(size uint32, addrs ...nft.Type) string {
		key := append([]nft.Type{nft.TypeProto, nft.TypePort}, addrs...)
		return b.set(name+f.suffix, size, tally.Window, nft.Concat(key...))
	}
	proto, port, from, to := nft.FieldProto, nft.FieldPort, nft.FieldSaddr(f.v6), nft.FieldDaddr(f.v6)
	switch name {
	case peers:
		return nft.Count(set(maxPeers, f.addr), proto, port, from)
	case targets:
		return nft.Count(set(maxAddresses, f.addr), proto, port, to)
	case emptyVIP:
		return nft.Count(set(maxPorts, f.addr), proto, port, to)
	case emptyPort:
		return nft.Count(set(maxAddresses, f.addr, f.addr), proto, port, from, to)
	}
	return nft.Count(set(maxAddresses, f.addr), proto, port, from)
}

// countLost counts the packets that no set has taken. The counter belongs to a rule, so it exists in advance: in a
// burst, the kernel can fail to allocate the counter of any new element.
func (b builder) countLost() nft.Rule {
	if !slices.ContainsFunc(b.Chains, func(c nft.Chain) bool { return c.Name == lost }) {
		b.chain(lost, rule(nft.CountInRule()))
	}
	return rule(nft.GotoChain(lost))
}

// counting adds a chain that counts in the first set with room, behind some first rules:
//
//	update @seen_clients4 { meta l4proto . th dport . ip saddr counter } return
//	update @seen_clients_rest { meta l4proto . th dport counter } return
//	goto seen_lost
func (b builder) counting(name string, rules ...nft.Rule) string {
	for _, f := range families {
		rules = append(rules, rule(nft.NFProto(f.v6), b.count(name, f), nft.Return()))
	}
	ports := b.set(name+rest, maxPorts, tally.Window, nft.Concat(nft.TypeProto, nft.TypePort))
	byPort := rule(nft.Count(ports, nft.FieldProto, nft.FieldPort), nft.Return())
	return b.chain(name, append(rules, byPort, b.countLost())...)
}

// recent recognises packets of one connection without conntrack. known matches if note has seen one lately.
func (b builder) recent(f family, outgoing bool) (known, note nft.Part) {
	set := b.set("recent"+f.suffix, maxRecent, recentFor, nft.Concat(nft.TypeProto, nft.TypePort, nft.TypePort, f.addr))
	own, other, peer := nft.FieldPort, nft.FieldSourcePort, nft.FieldSaddr(f.v6)
	if outgoing {
		own, other, peer = other, own, nft.FieldDaddr(f.v6)
	}
	return nft.In(set, nft.FieldProto, own, other, peer), nft.Update(set, nft.FieldProto, own, other, peer)
}

// opening returns the rules that lead the first segment of TCP to one chain, and UDP and SCTP to another.
func opening(tcp, others string) []nft.Rule {
	return []nft.Rule{
		rule(nft.TCPOpens(), nft.TCPHasWindow(), nft.GotoChain(tcp)), // without the knocks of doctor
		rule(nft.L4Proto(unix.IPPROTO_UDP), nft.GotoChain(others)),
		rule(nft.L4Proto(unix.IPPROTO_SCTP), nft.GotoChain(others)),
	}
}

func (b builder) jump(counting string) nft.Part {
	return nft.JumpChain(b.chain("count_opening", opening(counting, counting)...))
}

// CountRefused adds counters to the table of a policy. It returns the jump for packets that the policy is about to
// drop. Their senders repeat them, and conntrack does not remember them.
func CountRefused(t *nft.Table) nft.Part {
	b := builder{t}
	var once []nft.Rule
	for _, f := range families {
		known, note := b.recent(f, false)
		once = append(once, rule(nft.NFProto(f.v6), known, note, nft.Return()), rule(nft.NFProto(f.v6), note))
	}
	return b.jump(b.counting(refused, once...))
}

// CountEmptyVIPs is like CountRefused, for virtual addresses without backends.
func CountEmptyVIPs(t *nft.Table) nft.Part { return builder{t}.jump(builder{t}.counting(emptyVIP)) }

// CountEmptyPorts is like CountRefused, for the host's published ports without backends.
func CountEmptyPorts(t *nft.Table) nft.Part { return builder{t}.jump(builder{t}.counting(emptyPort)) }
