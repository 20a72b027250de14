package kernel

import (
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/overlay/policy"
	tallykernel "github.com/swarmnet/swarmnet/overlay/tally/kernel"
)

const (
	tableName = "swarmnet_policy"

	// firstClientPort is the first port that Linux chooses for outgoing connections.
	firstClientPort = 32768
	// olderMark is the mark of an outgoing connection that is older than connection tracking in its sandbox.
	olderMark = 0x40000000

	neighbourSolicitation, neighbourAdvertisement = 135, 136 // RFC 4861
)

// table checks every packet, and not only the first of a connection. So open connections end when a policy narrows:
//
//	input:  ip saddr . ether saddr @tasks4 accept
//	        ip saddr @except4 goto others
//	        ip saddr & 255.255.0.0 @ranges4_16 accept      one set for each prefix length
//	        goto others
func table(f *policy.Filter, counts bool) nft.Table {
	t := nft.Table{Family: nft.INet, Name: tableName}
	input := nft.Chain{Name: "input", Base: &nft.Base{Type: "filter", Hook: unix.NF_INET_LOCAL_IN}}
	others := othersChain()
	if f.Undecided { // a connection that is older than conntrack here shows only by its flags
		input.Rules = []nft.Rule{rule(nft.CTNotNew(), nft.Accept()), rule(nft.TCPAcknowledges(), nft.Accept())}
	}
	for _, v6 := range []bool{false, true} {
		family, addr := "4", nft.TypeIPv4
		if v6 {
			family, addr = "6", nft.TypeIPv6
		}
		add := func(s nft.Set, parts ...nft.Part) {
			t.Sets = append(t.Sets, s)
			input.Rules = append(input.Rules, rule(append([]nft.Part{nft.NFProto(v6)}, parts...)...))
		}
		tasks, except, ranges := elements(f, v6)
		s := nft.Set{Name: "tasks" + family, Key: nft.Concat(addr, nft.TypeEther), Elems: tasks}
		add(s, nft.Ethernet(), nft.In(s.Name, nft.FieldSaddr(v6), nft.FieldMAC), nft.Accept())
		if len(except) > 0 {
			s = nft.Set{Name: "except" + family, Key: addr, Elems: except}
			add(s, nft.In(s.Name, nft.FieldSaddr(v6)), nft.GotoChain(others.Name))
		}
		for _, bits := range slices.Sorted(maps.Keys(ranges)) {
			s = nft.Set{Name: fmt.Sprintf("ranges%s_%d", family, bits), Key: addr, Elems: ranges[bits]}
			add(s, nft.SaddrPrefixIn(s.Name, v6, bits), nft.Accept())
		}
	}
	input.Rules = append(input.Rules, rule(nft.GotoChain(others.Name)))
	if counts {
		if count := tallykernel.CountRefused(&t); !f.Undecided { // otherwise the client only waits
			others.Rules = slices.Insert(others.Rules, len(others.Rules)-1, rule(count))
		}
	}
	t.Chains = append(t.Chains, input, others)
	return t
}

// elements returns the elements of one family's sets, those of the ranges by prefix length.
func elements(f *policy.Filter, v6 bool) (tasks, except map[string]string, ranges map[int]map[string]string) {
	tasks, except, ranges = map[string]string{}, map[string]string{}, map[int]map[string]string{}
	for _, p := range f.Peers {
		if p.Addr.Is6() == v6 {
			tasks[string(p.Addr.AsSlice())+string(p.MAC[:])+"\x00\x00"] = ""
		}
	}
	for _, a := range f.Except {
		if a.Is6() == v6 {
			except[string(a.AsSlice())] = ""
		}
	}
	for _, r := range f.Ranges {
		if r.Addr().Is6() != v6 {
			continue
		}
		if ranges[r.Bits()] == nil {
			ranges[r.Bits()] = map[string]string{}
		}
		ranges[r.Bits()][string(r.Addr().AsSlice())] = ""
	}
	return tasks, except, ranges
}

// othersChain decides on packets from senders that the policy does not allow.
//
// A new connection is dropped and not rejected. If this node learns late of an allowed task, that task's repeated SYN
// then succeeds.
//
// In a sandbox without virtual addresses, connection tracking begins with this table. It takes the next sender of an
// older connection for the client. The port tells the task's own connections from the others.
func othersChain() nft.Chain {
	return nft.Chain{Name: "others", Rules: []nft.Rule{
		rule(nft.CTReply(), nft.Accept()),
		rule(nft.IIFName("lo"), nft.Accept()),
		rule(nft.CTRelated(), nft.Accept()),
		rule(nft.ICMPv6Type(neighbourSolicitation), nft.Accept()),
		rule(nft.ICMPv6Type(neighbourAdvertisement), nft.Accept()),
		rule(nft.CTInvalid(), nft.Drop()),
		rule(nft.CTNew(), nft.TCPAcknowledges(), nft.Dport.AtLeast(firstClientPort), nft.SetCTMark(olderMark)),
		rule(nft.TCPAcknowledges(), nft.CTMarkHas(olderMark), nft.Accept()),
		rule(nft.TCPAcknowledges(), nft.RejectTCP()),
		rule(nft.Drop()),
	}}
}

func rule(parts ...nft.Part) nft.Rule { return nft.R(nft.INet, parts...) }
