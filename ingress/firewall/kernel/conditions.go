package kernel

import (
	"bytes"
	"encoding/binary"
	"net/netip"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// loaded identifies the content of the register for the next comparison.
type loaded uint8

const (
	unknown loaded = iota
	iifName
	iifIndex
	oifName
	protocol
	destPort
	originalPort // the destination port before NAT
	bothPorts    // source and destination
	source4      // an address, or its first bytes
	source6
	destination4
	destination6
	ctState
	ctStatus
	ipVersion
)

// load returns the content of the register after an expression.
func load(e expr.Any) loaded {
	switch e := e.(type) {
	case *expr.Meta:
		return map[expr.MetaKey]loaded{
			expr.MetaKeyIIF: iifIndex, expr.MetaKeyIIFNAME: iifName, expr.MetaKeyOIFNAME: oifName,
			expr.MetaKeyL4PROTO: protocol, expr.MetaKeyNFPROTO: ipVersion,
		}[e.Key]
	case *expr.Ct:
		const original = 0 // IP_CT_DIR_ORIGINAL
		if e.Key == expr.CtKeyPROTODST && e.Direction == original {
			return originalPort
		}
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
			r.Partly = !portRange(&r, in, e) || r.Partly
		case *expr.Verdict:
			verdict(&r, e)
		case *expr.Reject:
			r.Action = firewall.Drop
		case *expr.Match:
			r.Partly = !match(&r, e) || r.Partly
			r.BySource = r.BySource || e.Name == "set" || e.Name == "iprange"
		case *expr.Target:
			target(&r, e)
		case *expr.Lookup:
			if in == source4 || in == source6 {
				r.SourceSet, r.SourceNegated = e.SetName, e.Invert
				if e.IsDestRegSet && e.DestRegister == unix.NFT_REG_VERDICT {
					r.Target = "vmap"
				}
			}
			r.ByLinkIndex = r.ByLinkIndex || in == iifIndex
			r.Partly, in = true, unknown
		default:
			r.Partly, in = true, unknown
		}
	}
	if r.Partly {
		return withRemainder(r, exprs)
	}
	return r
}

// These are bits of a connection's state and status (linux/netfilter/nf_conntrack_common.h).
const (
	stateEstablished = 1 << 1
	stateNew         = 1 << 3
	statusDNAT       = 1 << 5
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
		r.ByLinkIndex = true
	case protocol:
		if e.Op == expr.CmpOpEq && len(e.Data) > 0 {
			r.Proto = e.Data[0]
			return true
		}
	case destPort, originalPort:
		return portRange(r, in, &expr.Range{Op: e.Op, FromData: e.Data, ToData: e.Data})
	case bothPorts:
		if e.Op == expr.CmpOpEq && len(e.Data) == 4 {
			port := binary.BigEndian.Uint16(e.Data[2:])
			r.Ports = [2]uint16{port, port}
		}
	case source4, source6:
		r.Source = comparedPrefix(e, maskBytes, in == source6)
		r.Loopback = r.Loopback || r.Source.Addr().IsLoopback()
		if e.Op == expr.CmpOpNeq {
			r.NotSource = comparedPrefix(&expr.Cmp{Op: expr.CmpOpEq, Data: e.Data}, maskBytes, in == source6)
			r.SourceNegated = true
		}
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

// portRange adds a range of ports to the rule. It returns false unless these are the packet's destination ports.
func portRange(r *firewall.Rule, in loaded, e *expr.Range) bool {
	if e.Op != expr.CmpOpEq || len(e.FromData) != 2 || len(e.ToData) != 2 {
		return false
	}
	ports := [2]uint16{binary.BigEndian.Uint16(e.FromData), binary.BigEndian.Uint16(e.ToData)}
	switch in {
	case destPort:
		r.Ports = ports
	case originalPort:
		r.OriginalPorts = ports
	}
	return in == destPort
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
		r.Old = info.MatchFlags == uint16(xt.ConntrackState) && info.InvertFlags == 0 && info.StateMask&stateNew == 0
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

// target adds a target of iptables to the rule.
func target(r *firewall.Rule, t *expr.Target) {
	if t.Name == "REJECT" {
		r.Action = firewall.Drop
		return
	}
	r.Target = t.Name
	if to, translates := t.Info.(*xt.NatRange); translates {
		r.Action, r.NewPort = firewall.Translate, to.MinPort
		r.NewAddr, _ = netip.AddrFromSlice(to.MinIP)
	}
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
