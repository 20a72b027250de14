// Package kernel reads the other firewalls of a host. If one would drop packets that swarmnet forwards, the package
// adds an accept rule to it.
package kernel

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// ourTables is the prefix of our tables' names.
const ourTables = "swarmnet"

var families = map[nftables.TableFamily]string{
	nftables.TableFamilyINet: "inet", nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6",
}

// Hook is a netfilter hook.
type Hook = *nftables.ChainHook

// Input is the hook for packets to the host, Output for its own, and Forward for forwarded ones.
var (
	Input   Hook = nftables.ChainHookInput
	Output  Hook = nftables.ChainHookOutput
	Forward Hook = nftables.ChainHookForward
	// Prerouting precedes Input and Forward.
	Prerouting Hook = nftables.ChainHookPrerouting
)

// Chains returns the other firewalls' filter chains at a hook. They include our rules in these chains.
func Chains(ns *netns.Handle, hook Hook) ([]firewall.Chain, error) {
	conn, err := nftables.New(nftables.WithNetNSFd(ns.FD()))
	if err != nil {
		return nil, err
	}
	bases, err := chains(conn, hook)
	if err != nil {
		return nil, err
	}
	var out []firewall.Chain
	for _, b := range bases {
		c, err := b.read(conn, b.rules)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	return out, nil
}

// base is a base chain with its rules in the kernel's form.
type base struct {
	chain *nftables.Chain
	rules []*nftables.Rule
}

// chains returns the other firewalls' base chains at a hook.
func chains(conn *nftables.Conn, hook Hook) ([]base, error) {
	all, err := conn.ListChains()
	if err != nil {
		return nil, err
	}
	var out []base
	for _, c := range all {
		if _, ip := families[c.Table.Family]; !ip || c.Hooknum == nil || *c.Hooknum != *hook || c.Type != nftables.ChainTypeFilter || strings.HasPrefix(c.Table.Name, ourTables) {
			continue
		}
		rules, err := conn.GetRules(c.Table, c)
		if err != nil {
			return nil, fmt.Errorf("chain %s of table %s: %w", c.Name, c.Table.Name, err)
		}
		out = append(out, base{c, rules})
	}
	return out, nil
}

// read converts the chain with the given rules, and the chains to which these jump.
func (b base) read(conn *nftables.Conn, rules []*nftables.Rule) (firewall.Chain, error) {
	c := firewall.Chain{Family: families[b.chain.Table.Family], Table: b.chain.Table.Name, Name: b.chain.Name, Policy: firewall.Accept, Others: map[string][]firewall.Rule{}}
	if p := b.chain.Policy; p != nil && *p == nftables.ChainPolicyDrop {
		c.Policy = firewall.Drop
	}
	var err error
	c.Rules, err = b.follow(conn, rules, c.Others)
	if err != nil {
		return c, fmt.Errorf("chains of table %s: %w", c.Table, err)
	}
	return c, nil
}

// follow converts rules. It adds the chains to which they jump to others.
func (b base) follow(conn *nftables.Conn, rules []*nftables.Rule, others map[string][]firewall.Rule) (out []firewall.Rule, err error) {
	for _, r := range rules {
		one := read(r.Exprs)
		each, err := b.withoutSets(conn, r.Exprs)
		if err != nil {
			return nil, err
		}
		for _, exprs := range each {
			to := read(exprs).To
			if _, known := others[to]; to != "" && !known {
				others[to] = nil
				next, err := conn.GetRules(b.chain.Table, &nftables.Chain{Name: to, Table: b.chain.Table})
				if err != nil {
					return nil, err
				}
				if others[to], err = b.follow(conn, next, others); err != nil {
					return nil, err
				}
			}
		}
		switch {
		case len(each) == 1:
			one = read(each[0])
		case one.Action != firewall.Return: // a separate chain, so that the indexes of the other rules stay the same
			to := fmt.Sprintf("rule %d", r.Handle)
			others[to] = nil
			for _, exprs := range each {
				others[to] = append(others[to], read(exprs))
			}
			one = firewall.Rule{Action: firewall.Jump, To: to, Expanded: true}
		}
		one.Ours = isOurs(r)
		out = append(out, one)
	}
	return out, nil
}

// withoutSets splits a rule that matches interfaces, protocols, ports or connection states with a set or a verdict
// map. It returns one rule for each element. It returns other rules unchanged.
func (b base) withoutSets(conn *nftables.Conn, exprs []expr.Any) (out [][]expr.Any, err error) {
	in := unknown
	for i, e := range exprs {
		l, ok := e.(*expr.Lookup)
		if !ok {
			in = load(e)
			continue
		}
		verdicts := l.IsDestRegSet && l.DestRegister == unix.NFT_REG_VERDICT
		name := in == iifName || in == oifName
		if l.Invert || l.IsDestRegSet && !verdicts || !name && in != protocol && in != destPort && in != ctState {
			continue
		}
		elems, err := conn.GetSetElements(&nftables.Set{Table: b.chain.Table, Name: l.SetName})
		if err != nil {
			return nil, fmt.Errorf("set %s: %w", l.SetName, err)
		}
		if name && slices.ContainsFunc(elems, func(e nftables.SetElement) bool { return e.IntervalEnd }) {
			continue // names with wildcards
		}
		for _, c := range comparisons(elems, verdicts) {
			more, err := b.withoutSets(conn, slices.Concat(exprs[:i], c, exprs[i+1:]))
			if err != nil {
				return nil, err
			}
			out = append(out, more...)
		}
		return out, nil
	}
	return [][]expr.Any{exprs}, nil
}

// comparisons returns an expression for each element of a set of numbers. In a set with intervals, an interval begins
// with an element and ends before the next one, which has IntervalEnd. In a verdict map, the element's verdict
// follows the expression.
func comparisons(elems []nftables.SetElement, verdicts bool) (out [][]expr.Any) {
	slices.SortFunc(elems, func(a, b nftables.SetElement) int {
		if c := bytes.Compare(a.Key, b.Key); c != 0 || a.IntervalEnd == b.IntervalEnd {
			return c
		}
		if a.IntervalEnd {
			return -1
		}
		return 1
	})
	for i, e := range elems {
		switch {
		case e.IntervalEnd:
			continue
		case i+1 < len(elems) && elems[i+1].IntervalEnd && len(e.Key) == 2:
			last := binary.BigEndian.AppendUint16(nil, binary.BigEndian.Uint16(elems[i+1].Key)-1)
			out = append(out, []expr.Any{&expr.Range{Op: expr.CmpOpEq, FromData: e.Key, ToData: last}})
		default:
			out = append(out, []expr.Any{&expr.Cmp{Op: expr.CmpOpEq, Data: e.Key}})
		}
		if verdicts {
			out[len(out)-1] = append(out[len(out)-1], elementVerdict(e))
		}
	}
	return out
}

// elementVerdict returns the verdict of an element of a map, which the library leaves undecoded.
func elementVerdict(e nftables.SetElement) *expr.Verdict {
	v := &expr.Verdict{Kind: expr.VerdictContinue}
	nl.EachAttr(e.Val, func(typ uint16, data []byte) {
		switch {
		case typ == unix.NFTA_VERDICT_CODE && len(data) == 4:
			v.Kind = expr.VerdictKind(int32(binary.BigEndian.Uint32(data)))
		case typ == unix.NFTA_VERDICT_CHAIN:
			v.Chain = unix.ByteSliceToString(data)
		}
	})
	return v
}

// loaded identifies the content of the register for the next comparison.
type loaded uint8

const (
	unknown loaded = iota
	iifName
	iifIndex
	oifName
	protocol
	destPort
	bothPorts // source and destination
	source4   // an address, or its first bytes
	source6
	destination4
	destination6
	ctState
	ctStatus
)

// load returns the content of the register after an expression.
func load(e expr.Any) loaded {
	switch e := e.(type) {
	case *expr.Meta:
		return map[expr.MetaKey]loaded{
			expr.MetaKeyIIF: iifIndex, expr.MetaKeyIIFNAME: iifName, expr.MetaKeyOIFNAME: oifName, expr.MetaKeyL4PROTO: protocol,
		}[e.Key]
	case *expr.Ct:
		return map[expr.CtKey]loaded{expr.CtKeySTATE: ctState, expr.CtKeySTATUS: ctStatus}[e.Key]
	case *expr.Payload:
		switch {
		case e.Base == expr.PayloadBaseTransportHeader && e.Offset == 2 && e.Len == 2:
			return destPort
		case e.Base == expr.PayloadBaseTransportHeader && e.Offset == 0 && e.Len == 4:
			return bothPorts
		case e.Base == expr.PayloadBaseNetworkHeader && e.Offset == 9 && e.Len == 1:
			return protocol
		case e.Base == expr.PayloadBaseNetworkHeader:
			return addressAt(e.Offset, e.Len)
		}
	}
	return unknown
}

// read converts a rule's expressions. It treats unknown expressions as further conditions.
func read(exprs []expr.Any) firewall.Rule {
	var r firewall.Rule
	var in loaded
	var mask []byte
	for _, e := range exprs {
		switch e := e.(type) {
		case *expr.Counter, *expr.Log:
		case *expr.Meta, *expr.Ct, *expr.Payload:
			in, mask = load(e), nil
			r.BySource = r.BySource || in == source4 || in == source6
		case *expr.Bitwise:
			mask = e.Mask
		case *expr.Cmp:
			r.Partly = !condition(&r, in, mask, e) || r.Partly
			in = unknown
		case *expr.Range:
			ofPorts := in == destPort && e.Op == expr.CmpOpEq
			r.Partly = r.Partly || !ofPorts
			if ofPorts {
				r.Ports = [2]uint16{binary.BigEndian.Uint16(e.FromData), binary.BigEndian.Uint16(e.ToData)}
			}
		case *expr.Verdict:
			verdict(&r, e)
		case *expr.Reject:
			r.Action = firewall.Drop
		case *expr.Match:
			r.Partly = !match(&r, e) || r.Partly
		case *expr.Target:
			if e.Name == "REJECT" {
				r.Action = firewall.Drop
			}
		default:
			r.Partly, in = true, unknown
		}
	}
	return r
}

// These are bits of a connection's state and status (linux/netfilter/nf_conntrack_common.h).
const (
	stateNew   = 1 << 3
	statusDNAT = 1 << 5
)

// condition adds a comparison to the rule. It returns false if the comparison is not supported.
func condition(r *firewall.Rule, in loaded, maskBytes []byte, e *expr.Cmp) bool {
	var mask uint32
	if len(maskBytes) == 4 {
		mask = binary.NativeEndian.Uint32(maskBytes)
	}
	any := e.Op == expr.CmpOpNeq && len(bytes.Trim(e.Data, "\x00")) == 0 // whether any bit of the mask is set
	switch in {
	case iifName, oifName:
		name, known := interfaceName(e)
		if in == iifName {
			r.IIF = name
		} else {
			r.OIF = name
		}
		return known
	case iifIndex: // for `iif lo accept`; lo has the index 1 in every namespace
		if e.Op == expr.CmpOpEq && len(e.Data) == 4 && binary.NativeEndian.Uint32(e.Data) == 1 {
			r.IIF = "lo"
			return true
		}
	case protocol:
		if e.Op == expr.CmpOpEq && len(e.Data) > 0 {
			r.Proto = e.Data[0]
			return true
		}
	case destPort:
		if e.Op == expr.CmpOpEq && len(e.Data) == 2 {
			port := binary.BigEndian.Uint16(e.Data)
			r.Ports = [2]uint16{port, port}
			return true
		}
	case bothPorts:
		if e.Op == expr.CmpOpEq && len(e.Data) == 4 {
			port := binary.BigEndian.Uint16(e.Data[2:])
			r.Ports = [2]uint16{port, port}
		}
	case source4, source6:
		r.Source = comparedPrefix(e, maskBytes, in == source6)
		r.Loopback = r.Loopback || r.Source.Addr().IsLoopback()
	case destination4, destination6:
		r.Destination = comparedPrefix(e, maskBytes, in == destination6)
		r.Loopback = r.Loopback || r.Destination.Addr().IsLoopback()
	case ctState:
		one := e.Op == expr.CmpOpEq && len(e.Data) == 4 // a connection has exactly one state
		if any && mask&stateNew == 0 || one && binary.NativeEndian.Uint32(e.Data)&^stateNew != 0 {
			r.Old = true
			return true
		}
	case ctStatus:
		if any && mask == statusDNAT {
			r.Translated = true
			return true
		}
	}
	return false
}

// match adds a match of iptables to the rule. It returns false if the match is not supported.
func match(r *firewall.Rule, m *expr.Match) bool {
	switch info := m.Info.(type) {
	case *xt.Comment:
		return true
	case *xt.Tcp:
		r.Proto = unix.IPPROTO_TCP
		if info.InvFlags&xt.TcpInvDestPorts == 0 {
			r.Ports = info.DstPorts
		}
		return info.SrcPorts == [2]uint16{0, 1<<16 - 1} && info.FlagsMask == 0 && info.Option == 0 && info.InvFlags == 0
	case *xt.Udp:
		r.Proto = unix.IPPROTO_UDP
		if info.InvFlags&xt.UdpInvDestPorts == 0 {
			r.Ports = info.DstPorts
		}
		return info.SrcPorts == [2]uint16{0, 1<<16 - 1} && info.InvFlags == 0
	case *xt.ConntrackMtinfo3:
		const newBit = 1 << 3 // XT_CONNTRACK_STATE_BIT(IP_CT_NEW)
		r.Old = info.MatchFlags == uint16(xt.ConntrackState) && info.InvertFlags == 0 && info.StateMask&newBit == 0
		if info.MatchFlags&^info.InvertFlags&uint16(xt.ConntrackOrigDstPort) != 0 {
			r.OriginalPorts = [2]uint16{info.OrigDstPort, info.OrigDstPortHigh}
		}
		return r.Old
	case *xt.Unknown:
		if m.Name == "multiport" && m.Rev == 1 {
			return multiport(r, *info)
		}
	}
	return m.Name == "comment"
}

// interfaceName returns the interface name in a comparison. If only the beginning is compared, the name ends in "*".
func interfaceName(e *expr.Cmp) (string, bool) {
	name, _, whole := bytes.Cut(e.Data, []byte{0})
	s := string(name)
	if !whole && len(e.Data) < 16 {
		s += "*"
	}
	switch e.Op {
	case expr.CmpOpEq:
		return s, true
	case expr.CmpOpNeq:
		return "!" + s, true
	}
	return "", false
}

func verdict(r *firewall.Rule, v *expr.Verdict) {
	switch v.Kind {
	case expr.VerdictAccept:
		r.Action = firewall.Accept
	case expr.VerdictDrop:
		r.Action = firewall.Drop
	case expr.VerdictJump, expr.VerdictGoto:
		r.Action, r.To = firewall.Jump, v.Chain
	case expr.VerdictReturn:
		r.Action = firewall.Return
	}
}

// LegacyTables returns the tables of iptables-legacy that are in use.
func LegacyTables(ns *netns.Handle, v6 bool) (tables []string) {
	name := "ip_tables_names"
	if v6 {
		name = "ip6_tables_names"
	}
	_ = ns.Do(func() error {
		b, err := os.ReadFile("/proc/thread-self/net/" + name)
		tables = strings.Fields(string(b))
		return err // the file only exists if the module is loaded
	})
	return tables
}
