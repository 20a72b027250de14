package nft

import (
	"net"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// SaddrPrefixIn is `ip saddr & MASK @set` with a mask of bits ones, or the same with ip6. The packet must have that
// family.
func SaddrPrefixIn(set string, v6 bool, bits int) Part {
	_, n := addrAt(v6, false)
	if bits == 8*int(n) {
		return In(set, FieldSaddr(v6))
	}
	mask := &expr.Bitwise{
		SourceRegister: reg0, DestRegister: reg0, Len: n, Mask: net.CIDRMask(bits, 8*int(n)), Xor: make([]byte, n),
	}
	return part(loadAddr(v6, false, reg0), mask, &expr.Lookup{SourceRegister: reg0, SetName: set})
}

// CTRelated is `ct state related`.
func CTRelated() Part { return ctState(expr.CtStateBitRELATED, expr.CmpOpNeq) }

// ICMPv6Type is `icmpv6 type N`.
func ICMPv6Type(n byte) Part {
	return func(f Family) [][]byte {
		return slices.Concat(NFProto(true)(f), L4Proto(unix.IPPROTO_ICMPV6)(f), build(f,
			&expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseTransportHeader, Len: 1},
			compare(expr.CmpOpEq, []byte{n})))
	}
}

// AtLeast is `th sport >= PORT` or `th dport >= PORT`.
func (f PortField) AtLeast(port uint16) Part {
	return part(&expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseTransportHeader, Offset: uint32(f), Len: 2},
		compare(expr.CmpOpGte, portOctets(port)))
}
