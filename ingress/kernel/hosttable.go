package kernel

import (
	"math"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// tableName is the name of our tables in the host and in the fabric. HostTable is the exported name for the host's
// table.
const (
	tableName = "swarmnet_ingress"
	HostTable = tableName
)

// Priorities of chains (linux/netfilter_ipv4.h).
const (
	priorityRaw    = -300
	priorityMangle = -150
	priorityDstNAT = -100
	priorityFilter = 0
	prioritySrcNAT = 100
	priorityLast   = math.MaxInt32 - 1 // only conntrack's confirmation follows
)

// priorityAfterIPVS is just after IPVS balances packets that the namespace itself sends (ip_vs_ops4 in
// net/netfilter/ipvs/ip_vs_core.c).
const priorityAfterIPVS = priorityDstNAT + 3

func baseChain(kind string, hook uint32, priority int32) *nft.Base {
	return &nft.Base{Type: kind, Hook: hook, Priority: priority}
}

func addRule(c *nft.Chain, parts ...nft.Part) { c.Rules = append(c.Rules, nft.R(nft.INet, parts...)) }

// chainNamed returns a chain that the table must have, so that it can be changed.
func chainNamed(t nft.Table, name string) *nft.Chain {
	return &t.Chains[slices.IndexFunc(t.Chains, func(c nft.Chain) bool { return c.Name == name })]
}

// hostTable sends connections to published ports to the fabric. The link is the veth pair between the two. Its end in
// the host is swarmnet0, and the fabric's end has the address 169.254.77.2. A port on only one host address has another
// number in the fabric, its alias (see assignAliases).
//
//	set published4 { type inet_proto . inet_service }  ports with backends
//	map published4_at                                  the same on one host address → fabric's address . alias
//	set held, held4_at                                 all bound ports; untranslated connections to them are refused
//	prerouting, output: meta l4proto . th dport @published4 fib daddr type local dnat ip to 169.254.77.2
//	                    meta l4proto . th dport . ip daddr @held4_at
//	                        dnat ip to meta l4proto . th dport . ip daddr map @published4_at
//
// The rules for ports also have the condition nft.Live. It matches only in a table that the daemon created, and not in
// a copy that the host has saved and loads at boot. So the ports stay usable for other programs if the daemon does not
// start.
//
// If the host itself connects to 127.0.0.1 or ::1, the packet leaves it with a loopback address. route_localnet on
// the link allows this for IPv4, and a local route on the link for ::1 (see overlay/kernel). The rewritten source
// address lets the replies return (see clientsChain).
//
// No other packet with a loopback destination may arrive on the link. IPv6 already drops such packets. For IPv4, a
// filter chain at prerouting would slow down every forwarded packet, so two cheaper chains share the work. The nat
// chain "first" sees only the first packet of a connection, before other NAT rules can redirect it. The chain "input"
// sees only packets for the host itself:
//
//	first, before all nat: iifname swarmnet0 ip daddr 127.0.0.0/8 drop
//	input:                 iifname swarmnet0 ip daddr 127.0.0.0/8 goto answers
//	answers:               ct direction reply accept
//	                       drop
//
// A neighbour that routes the fabric's address to the host would reach every port there, also the private ones, which
// are published only within one subnet (see privateports.go):
//
//	first: ip daddr 169.254.77.2 drop
func hostTable(cfg Config, ports []ingress.Port, aliasByPort map[ingress.PortKey]uint16) nft.Table {
	t := nft.Table{Family: nft.INet, Name: tableName}
	first := nft.Chain{Name: "first", Base: baseChain("nat", unix.NF_INET_PRE_ROUTING, priorityMangle)}
	pre := nft.Chain{Name: "prerouting", Base: baseChain("nat", unix.NF_INET_PRE_ROUTING, priorityDstNAT)}
	out := nft.Chain{Name: "output", Base: baseChain("nat", unix.NF_INET_LOCAL_OUT, priorityDstNAT)}
	in := nft.Chain{Name: "input", Base: baseChain("filter", unix.NF_INET_LOCAL_IN, priorityLast)}
	answers, invalid := nft.Chain{Name: "answers"}, nft.Chain{Name: "invalid_state"}

	// Packets from the fabric to a loopback address.
	fromFabric, ipv4 := nft.IIFName(cfg.HostLink), nft.NFProto(familyV4)
	addRule(&first, fromFabric, ipv4, nft.DaddrLoopback(), nft.Drop())
	addRule(&in, fromFabric, ipv4, nft.DaddrLoopback(), nft.GotoChain(answers.Name))
	addRule(&answers, nft.CTReply(), nft.Accept())
	addRule(&answers, nft.Drop())

	// Invalid packets to our ports are dropped. A client's TCP segment outside the window is invalid and not translated,
	// so the host would answer it with a reset. We cannot make conntrack accept such segments (nl.LiberalTCP), because
	// the host's conntrack also serves other firewalls.
	held := heldSet("held", ports, ingress.BothFamilies)
	toHeld := nft.In(held.Name, nft.FieldProto, nft.FieldPort)
	addRule(&in, nft.CTInvalid(), nft.GotoChain(invalid.Name))
	addRule(&invalid, toHeld, nft.Live(), nft.Drop())

	// A new connection that reaches the chain input was not translated, so it is refused. The chain follows the host's
	// firewall, which refuses in its own way the clients that it does not admit.
	oneFamily := addOneFamilySets(&t, ports)
	if cfg.Counts { // count the refusals, too
		in.Rules = append(in.Rules, addHeldPortCounters(&t, oneFamily))
	}
	addRule(&in, nft.CTNew(), nft.L4Proto(unix.IPPROTO_TCP), toHeld, nft.Live(), nft.RejectTCP())
	addRule(&in, nft.CTNew(), toHeld, nft.Live(), nft.Reject())
	t.Sets = append(t.Sets, nft.LiveSet(), held)
	for _, m := range oneFamily {
		addRule(&invalid, m.family, m.toPorts, nft.Live(), nft.Drop())
		addRule(&in, m.family, nft.CTNew(), nft.L4Proto(unix.IPPROTO_TCP), m.toPorts, nft.Live(), nft.RejectTCP())
		addRule(&in, m.family, nft.CTNew(), m.toPorts, nft.Live(), nft.Reject())
	}

	for _, v6 := range families {
		family, fabricAddr := nft.NFProto(v6), cfg.fabricAddr(v6)
		published, publishedAt, heldAt := hostPortSets(ports, aliasByPort, fabricAddr, v6)
		t.Sets = append(t.Sets, published, publishedAt, heldAt)

		// Ports on one address of the host get the same drop and refusals.
		toHeldAt := nft.InProtoPortDaddr(heldAt.Name, v6)
		addRule(&invalid, family, toHeldAt, nft.Live(), nft.Drop())
		addRule(&in, family, nft.CTNew(), nft.L4Proto(unix.IPPROTO_TCP), toHeldAt, nft.Live(), nft.RejectTCP())
		addRule(&in, family, nft.CTNew(), toHeldAt, nft.Live(), nft.RejectOf(v6))
		if !fabricAddr.IsValid() {
			continue
		}

		// First the rules that keep neighbours from private ports and the fabric's address, then the translation.
		guarded, guard := privatePortGuard(ports, v6)
		t.Sets = append(t.Sets, guarded)
		pre.Rules = append(pre.Rules, guard)
		addRule(&first, family, nft.Daddr(fabricAddr.AsSlice()), nft.Drop())
		toPublished := nft.In(published.Name, nft.FieldProto, nft.FieldPort)
		dnatToAlias := nft.DNATMap(v6, toAddrAndPort, publishedAt.Name, nft.FieldProto, nft.FieldPort, nft.FieldDaddr(v6))
		for _, c := range []*nft.Chain{&pre, &out} {
			addRule(c, family, toPublished, nft.DaddrLocal(), nft.Live(), nft.DNAT(fabricAddr.AsSlice()))
			// The map alone would select the ports. toHeldAt keeps other packets from Live, which changes them.
			addRule(c, family, toHeldAt, nft.Live(), dnatToAlias)
		}
	}
	t.Chains = slices.Concat([]nft.Chain{first, pre, out, in, answers, invalid, clientsChain(cfg)}, t.Chains)
	return t
}

// heldSet returns the set of the ports that are published on all addresses of the host in exactly these IP families,
// with or without backends.
func heldSet(name string, ports []ingress.Port, family ingress.Family) nft.Set {
	held := nft.Set{Name: name, Key: nft.Concat(nft.TypeProto, nft.TypePort), Elems: map[string]string{}}
	for _, p := range ports {
		if !p.HostIP.IsValid() && p.Family == family {
			held.Elems[keyProto(p.Protocol)+keyPort(p.Published)] = ""
		}
	}
	return held
}

// hostPortSets returns the sets of one family that hostTable describes. fabricAddr is the fabric's address of that
// family. If it is zero, no port is forwarded.
func hostPortSets(ports []ingress.Port, aliasByPort map[ingress.PortKey]uint16, fabricAddr netip.Addr, v6 bool) (
	published, publishedAt, heldAt nft.Set,
) {
	suffix := familySuffix(v6)
	portKey, portAndAddrKey := nft.Concat(nft.TypeProto, nft.TypePort), nft.Concat(nft.TypeProto, nft.TypePort, typeAddr(v6))
	published = nft.Set{Name: "published" + suffix, Key: portKey, Elems: map[string]string{}}
	publishedAt = nft.Set{
		Name: published.Name + "_at", Key: portAndAddrKey, Data: nft.Concat(typeAddr(v6), nft.TypePort),
		Elems: map[string]string{},
	}
	heldAt = nft.Set{Name: "held" + suffix + "_at", Key: portAndAddrKey, Elems: map[string]string{}}
	for _, p := range ports {
		key := keyProto(p.Protocol) + keyPort(p.Published)
		isForwarded := len(backendsOfFamily(p.Backends, v6)) > 0 && fabricAddr.IsValid()
		switch {
		case !p.HostIP.IsValid():
			if isForwarded {
				published.Elems[key] = ""
			}
		case p.HostIP.Is6() == v6:
			heldAt.Elems[key+keyAddr(p.HostIP)] = ""
			if alias, hasAlias := aliasByPort[p.Key()]; hasAlias && isForwarded {
				publishedAt.Elems[key+keyAddr(p.HostIP)] = keyAddr(fabricAddr) + dataPort(alias)
			}
		}
	}
	return published, publishedAt, heldAt
}

// withVXLANAccepted returns the host's table with a first rule in the chain input that accepts VXLAN packets. They get
// no replies on their ports, so conntrack treats them all as new, and each would be looked up among the published
// ports.
func withVXLANAccepted(t nft.Table, port uint16) nft.Table {
	for i, c := range t.Chains {
		if c.Name == "input" && port != 0 {
			accept := nft.R(nft.INet, nft.L4Proto(unix.IPPROTO_UDP), nft.Dport.Is(port), nft.Accept())
			t.Chains[i].Rules = append([]nft.Rule{accept}, c.Rules...)
		}
	}
	return t
}
