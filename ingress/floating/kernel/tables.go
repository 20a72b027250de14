package kernel

import (
	"context"
	"encoding/hex"
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
)

// tableName is the name of the tables in the families arp, ip and ip6. The family inet has neither ARP nor `dup`.
const tableName = "swarmnet_floating"

// MutedSets begins the names of the sets that the kernel fills.
const MutedSets = "muted_"

// Priorities of chains: before the rules of firewalls, and between conntrack and all translations.
const priorityFirst, priorityBeforeNAT = -300, -199

// Flags of TCP.
const fin, syn, rst = 0x01, 0x02, 0x04

// ensureTables updates the tables, and removes those without rules. It always reads them, because the kernel adds
// elements without a transaction. If a daemon holds an address, its kernel must not stay muted.
func (h Host) ensureTables(ctx context.Context, host *nl.Conn, wants []floating.Want) error {
	loose, _ := host.GetSysctl("net/netfilter/nf_conntrack_tcp_loose")
	return h.Clocks.With(host.NS(), func(c *nft.Conn) (err error) {
		for _, t := range tables(wants, loose != "0") {
			if len(t.Chains) > 0 {
				_, failed := c.Ensure(ctx, &nft.Memo{}, t)
				err = errors.Join(err, failed)
			} else if have, _ := c.Observe(t.Family, t.Name); have != nil { // a kernel may lack the family
				host.Plan().Remove("table %s %s", t.Family, t.Name)
				if !host.Plan().IsDry() {
					err = errors.Join(err, c.Remove(t.Family, t.Name))
				}
			}
		}
		return err
	})
}

// tables returns the tables of the three families.
func tables(wants []floating.Want, loose bool) []nft.Table {
	arp, v4, v6 := newTable(nft.ARP), newTable(nft.IPv4), newTable(nft.IPv6)
	for _, w := range wants {
		if w.Routed {
			continue
		}
		for _, ip := range w.IPs {
			t := v4
			if ip.Is6() {
				t = v6
			}
			former := OfFamily(w.Former, ip)
			if !w.Hold {
				t.passOnAsFormer(ip, former, w)
				continue
			}
			if former.IsValid() {
				t.passOn(ip, former, loose)
			}
			if ip.Is6() {
				const solicitation, advertisement = 135, 136
				dismissal := []nft.Part{nft.NDPAbout(advertisement, ip), nft.Daddr(allNodes.AsSlice())}
				v6.mute(ip, unix.NF_INET_LOCAL_IN, nft.NDPAbout(solicitation, ip), dismissal...)
			} else {
				const arpIn = 0 // NF_ARP_IN
				arp.mute(ip, arpIn, nft.ARPRequestFor(ip), nft.ARPRequestFor(ip), nft.ARPSender(ip))
				// Linux answers on each link for the addresses of all, so a second link would look like a second host.
				arp.add("input", nil, nft.ARPRequestFor(ip), nft.IIFIsNot(w.Link), nft.Drop())
			}
		}
	}
	return []nft.Table{arp.Table, v4.Table, v6.Table}
}

type table struct{ nft.Table }

func newTable(f nft.Family) *table { return &table{nft.Table{Family: f, Name: tableName}} }

// add appends a rule to a chain, which it creates if necessary.
func (t *table) add(chain string, base *nft.Base, parts ...nft.Part) {
	at := slices.IndexFunc(t.Chains, func(c nft.Chain) bool { return c.Name == chain })
	if at < 0 {
		at, t.Chains = len(t.Chains), append(t.Chains, nft.Chain{Name: chain, Base: base})
	}
	t.Chains[at].Rules = append(t.Chains[at].Rules, nft.R(t.Family, parts...))
}

func nameOf(ip netip.Addr) string { return hex.EncodeToString(ip.AsSlice()) }

// mute makes the kernel obey a dismissal while the daemon cannot act. It then stays silent until the address expires:
//
//	arp operation request arp daddr ip A arp saddr ip A meta pkttype host update @muted_A { iifname timeout 30s }
//	arp operation request arp daddr ip A iifname @muted_A drop
func (t *table) mute(ip netip.Addr, hook uint32, question nft.Part, announcement ...nft.Part) {
	set, base := MutedSets+nameOf(ip), &nft.Base{Type: "filter", Hook: hook, Priority: priorityFirst}
	t.Sets = append(t.Sets, nft.Set{Name: set, Key: nft.TypeIface, Timeout: floating.Lifetime})
	remember := nft.Remember(set, nft.FieldIIFName, floating.Lifetime)
	t.add("input", base, append(announcement, nft.ToThisHost(), remember)...)
	t.add("input", base, question, nft.In(set, nft.FieldIIFName), nft.Drop())
}

// chainFor returns the function that adds rules for packets to an address. These rules pass packets to another node, so
// it also lets them leave the host.
func (t *table) chainFor(ip netip.Addr, conditions ...nft.Part) func(...nft.Part) {
	name := "to_" + nameOf(ip)
	base := &nft.Base{Type: "filter", Hook: unix.NF_INET_PRE_ROUTING, Priority: priorityBeforeNAT}
	toIP := []nft.Part{nft.Daddr(ip.AsSlice())}
	t.add("prerouting", base, slices.Concat(toIP, conditions, []nft.Part{nft.GotoChain(name)})...)
	leaving := &nft.Base{Type: "filter", Hook: unix.NF_INET_POST_ROUTING}
	t.add("postrouting", leaving, nft.Daddr(ip.AsSlice()), nft.SetPriority(overlay.Routable))
	return func(parts ...nft.Part) { t.add(name, nil, parts...) }
}

func icmpOf(ip netip.Addr) nft.Part {
	if ip.Is6() {
		return nft.L4Proto(unix.IPPROTO_ICMPV6)
	}
	return nft.L4Proto(unix.IPPROTO_ICMP)
}

// passOn makes a holder pass the packets of unknown connections to the former one, which still translates them:
//
//	ct state new tcp flags & syn == 0 dup to FORMER drop
//	ct state invalid tcp flags & (fin | rst) != 0 dup to FORMER drop
//	ct state invalid meta l4proto icmp dup to FORMER drop      errors, such as "too big"
//
// Other invalid segments are outside the window of a known connection, which the former holder would reset. If
// conntrack picks up no connections (loose is false), all unknown segments are invalid.
func (t *table) passOn(ip, former netip.Addr, loose bool) {
	add, unknown := t.chainFor(ip), nft.TCPWithAny(fin|rst)
	if !loose {
		unknown = nft.TCPWithout(syn)
	}
	add(nft.CTNew(), nft.TCPWithout(syn), nft.DupTo(former), nft.Drop())
	add(nft.CTInvalid(), unknown, nft.DupTo(former), nft.Drop())
	add(nft.CTInvalid(), icmpOf(ip), nft.DupTo(former), nft.Drop())
}

// passOnAsFormer handles the packets that a later holder has passed on, and that belong to no translated connection.
// The host would route them back. Packets straight from a client that has missed the announcements are routed.
//
//	ether saddr @nodes_A goto to_A
//	to_A: ct state invalid [dup to FORMER] drop
//	      ct status ! dnat tcp flags & syn == 0 dup to FORMER drop   or: reject with tcp reset
func (t *table) passOnAsFormer(ip, former netip.Addr, w floating.Want) {
	nodes := nft.Set{Name: "nodes_" + nameOf(ip), Key: nft.TypeEther, Elems: map[string]string{}}
	for _, mac := range w.From {
		nodes.Elems[string(mac[:])] = ""
	}
	t.Sets = append(t.Sets, nodes)
	add := t.chainFor(ip, nft.Ethernet(), nft.In(nodes.Name, nft.FieldMAC))
	if former.IsValid() {
		add(nft.CTInvalid(), nft.DupTo(former), nft.Drop())
		add(nft.CTNotDNAT(), nft.TCPWithout(syn), nft.DupTo(former), nft.Drop())
	} else {
		add(nft.CTInvalid(), nft.Drop())
		add(nft.CTNotDNAT(), nft.TCPWithout(syn), nft.RejectTCP())
	}
}
