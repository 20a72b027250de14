package nft

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

func payloadIs(base expr.PayloadBase, offset uint32, data []byte) Part {
	load := &expr.Payload{DestRegister: reg0, Base: base, Offset: offset, Len: uint32(len(data))}
	return part(load, compare(expr.CmpOpEq, data))
}

// ARPRequestFor is `arp operation request arp daddr ip ADDR`, and ARPSender `arp saddr ip ADDR`.
func ARPRequestFor(a netip.Addr) Part {
	return func(f Family) [][]byte {
		return slices.Concat(payloadIs(expr.PayloadBaseNetworkHeader, 6, []byte{0, 1})(f),
			payloadIs(expr.PayloadBaseNetworkHeader, 24, a.AsSlice())(f))
	}
}
func ARPSender(a netip.Addr) Part { return payloadIs(expr.PayloadBaseNetworkHeader, 14, a.AsSlice()) }

// NDPAbout is `icmpv6 type N icmpv6 taddr ADDR`, in a table for IPv6.
func NDPAbout(kind byte, a netip.Addr) Part {
	return func(f Family) [][]byte {
		return slices.Concat(L4Proto(unix.IPPROTO_ICMPV6)(f),
			payloadIs(expr.PayloadBaseTransportHeader, 0, []byte{kind})(f),
			payloadIs(expr.PayloadBaseTransportHeader, 8, a.AsSlice())(f))
	}
}

// ToThisHost is `meta pkttype host`: the frame has the interface's own MAC as its destination.
func ToThisHost() Part {
	return part(&expr.Meta{Key: expr.MetaKeyPKTTYPE, Register: reg0}, compare(expr.CmpOpEq, []byte{unix.PACKET_HOST}))
}

// Remember is `update @set { FIELD timeout D }`. The set must have a Timeout.
func Remember(set string, f field, d time.Duration) Part {
	return part(f.load(reg32),
		&expr.Dynset{SrcRegKey: reg32, SetName: set, Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: d})
}

// TCPWithout is `tcp flags & FLAGS == 0`, and TCPWithAny `tcp flags & FLAGS != 0`.
func TCPWithout(flags byte) Part { return tcpFlags(flags, expr.CmpOpEq, 0) }
func TCPWithAny(flags byte) Part { return tcpFlags(flags, expr.CmpOpNeq, 0) }

// tcpFlags compares some flags of a TCP segment with want.
func tcpFlags(flags byte, op expr.CmpOp, want byte) Part {
	return func(f Family) [][]byte {
		return append(L4Proto(unix.IPPROTO_TCP)(f), build(f,
			&expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseTransportHeader, Offset: flagsAt, Len: 1},
			&expr.Bitwise{SourceRegister: reg0, DestRegister: reg0, Len: 1, Mask: []byte{flags}, Xor: []byte{0}},
			compare(op, []byte{want}))...)
	}
}

// DupTo is `dup to ADDR`: it sends a copy of the packet to that neighbour. Tables of the family inet do not have it.
func DupTo(a netip.Addr) Part {
	return part(&expr.Immediate{Register: reg0, Data: a.AsSlice()}, &expr.Dup{RegAddr: reg0})
}
