package nft

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// field loads one field of a concatenated key into a register. regs is the number of 4-octet registers that it needs.
type field struct {
	load func(register uint32) expr.Any
	regs uint32
}

// Fields for keys.
var (
	// FieldProto is `meta l4proto`.
	FieldProto = field{func(r uint32) expr.Any { return &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: r} }, 1}
	// FieldPort is `th dport`. TCP, UDP and SCTP have the port at the same offset.
	FieldPort = field{func(r uint32) expr.Any {
		return &expr.Payload{DestRegister: r, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}
	}, 1}
	// FieldSourcePort is `th sport`.
	FieldSourcePort = field{func(r uint32) expr.Any {
		return &expr.Payload{DestRegister: r, Base: expr.PayloadBaseTransportHeader, Len: 2}
	}, 1}
	// FieldMAC is `ether saddr`.
	FieldMAC = field{func(r uint32) expr.Any {
		return &expr.Payload{DestRegister: r, Base: expr.PayloadBaseLLHeader, Offset: 6, Len: 6}
	}, 2}
	// FieldMark is `meta mark`.
	FieldMark = field{func(r uint32) expr.Any { return &expr.Meta{Key: expr.MetaKeyMARK, Register: r} }, 1}
)

// KeyIface returns the name of an interface as the kernel stores it, padded with zeros.
func KeyIface(name string) string { return string(ifname(name)) }

// FieldIIFName is `iifname`, FieldOIFName `oifname`.
var (
	FieldIIFName = field{func(r uint32) expr.Any { return &expr.Meta{Key: expr.MetaKeyIIFNAME, Register: r} }, 4}
	FieldOIFName = field{func(r uint32) expr.Any { return &expr.Meta{Key: expr.MetaKeyOIFNAME, Register: r} }, 4}
)

// FieldDaddr is `ip daddr` or `ip6 daddr`.
func FieldDaddr(v6 bool) field {
	_, n := addrAt(v6, true)
	return field{func(r uint32) expr.Any { return loadAddr(v6, true, r) }, n / 4}
}

// FieldSaddr is `ip saddr` or `ip6 saddr`.
func FieldSaddr(v6 bool) field {
	_, n := addrAt(v6, false)
	return field{func(r uint32) expr.Any { return loadAddr(v6, false, r) }, n / 4}
}

// FieldRandom is `numgen random mod N`, in the host's byte order.
func FieldRandom(n uint32) field {
	return field{func(r uint32) expr.Any { return &expr.Numgen{Register: r, Modulus: n, Type: unix.NFT_NG_RANDOM} }, 1}
}

func load(fields []field) []expr.Any {
	var out []expr.Any
	r := uint32(reg32)
	for _, f := range fields {
		out = append(out, f.load(r))
		r += f.regs
	}
	return out
}

// In is `FIELDS @set`.
func In(set string, fields ...field) Part {
	return part(append(load(fields), &expr.Lookup{SourceRegister: reg32, SetName: set})...)
}

// Jump is `FIELDS vmap @set`. It jumps to the chain in the map, and continues after it if the chain has no verdict.
func Jump(set string, fields ...field) Part {
	return part(append(load(fields), &expr.Lookup{SourceRegister: reg32, SetName: set, IsDestRegSet: true, DestRegister: unix.NFT_REG_VERDICT})...)
}

// lookup loads the map's data for the fields into the first registers.
func lookup(set string, fields []field) []expr.Any {
	return append(load(fields), &expr.Lookup{SourceRegister: reg32, SetName: set, IsDestRegSet: true, DestRegister: reg0})
}

// DNATMap is `dnat to FIELDS map @set`. It translates to the address in the map and, if port is true, to the port
// after it.
func DNATMap(v6, port bool, set string, fields ...field) Part {
	nat := dnat(v6)
	if port {
		nat = withPortAfterAddr(nat, v6)
	}
	return part(append(lookup(set, fields), nat)...)
}

// withPortAfterAddr makes a translation take its port from the register that follows the address.
func withPortAfterAddr(nat *expr.NAT, v6 bool) *expr.NAT {
	nat.RegProtoMin, nat.Specified = reg32+1, true
	if v6 {
		nat.RegProtoMin = reg32 + 4
	}
	return nat
}

func dnat(v6 bool) *expr.NAT {
	nat := &expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg0}
	if v6 {
		nat.Family = unix.NFPROTO_IPV6
	}
	return nat
}

// DNAT is `dnat to ADDR`. The port is kept.
func DNAT(addr []byte) Part {
	return part(&expr.Immediate{Register: reg0, Data: addr}, dnat(len(addr) == 16))
}

// Masquerade is `masquerade`.
func Masquerade() Part { return part(&expr.Masq{}) }

// MasqueradeTo is `masquerade to :FIRST-LAST`. If the source port is outside the range, it is replaced by one within.
// MasqueradeToRandom adds `fully-random`, and replaces every port. The packet's protocol must have ports.
func MasqueradeTo(first, last uint16) Part { return masqueradeTo(first, last, expr.Masq{}) }
func MasqueradeToRandom(first, last uint16) Part {
	return masqueradeTo(first, last, expr.Masq{FullyRandom: true})
}

func masqueradeTo(first, last uint16, masq expr.Masq) Part {
	masq.ToPorts, masq.RegProtoMin, masq.RegProtoMax = true, reg0, unix.NFT_REG_2
	return part(&expr.Immediate{Register: masq.RegProtoMin, Data: portOctets(first)},
		&expr.Immediate{Register: masq.RegProtoMax, Data: portOctets(last)}, &masq)
}

// Accept is `accept`, Drop `drop`.
func Accept() Part { return part(&expr.Verdict{Kind: expr.VerdictAccept}) }
func Drop() Part   { return part(&expr.Verdict{Kind: expr.VerdictDrop}) }

// GotoChain is `goto CHAIN`.
func GotoChain(chain string) Part {
	return part(&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain})
}

// RejectTCP is `reject with tcp reset`. The packet must be TCP.
func RejectTCP() Part { return part(&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}) }

// Reject is `reject with icmpx port-unreachable`.
func Reject() Part {
	return part(&expr.Reject{Type: unix.NFT_REJECT_ICMPX_UNREACH, Code: unix.NFT_REJECT_ICMPX_PORT_UNREACH})
}

// RejectOf is `reject with icmp port-unreachable`, or the same with icmpv6. The packet must have that family. If
// nft(8) knows the family, it lists Reject in the same way.
func RejectOf(v6 bool) Part {
	code := uint8(3) // RFC 792
	if v6 {
		code = 4 // RFC 4443
	}
	return part(&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: code})
}

// CTMarkMap is `ct mark set FIELD map @set`.
func CTMarkMap(set string, f field) Part {
	return part(append(lookup(set, []field{f}), &expr.Ct{Key: expr.CtKeyMARK, SourceRegister: true, Register: reg0})...)
}

// MarkMap is `meta mark set FIELD map @set`.
func MarkMap(set string, f field) Part {
	return part(append(lookup(set, []field{f}), &expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg0})...)
}

// CTOriginalZoneMap is `ct original zone set FIELD map @set`.
func CTOriginalZoneMap(set string, f field) Part {
	return func(family Family) [][]byte {
		zone := append(text(unix.NFTA_EXPR_NAME, "ct"), nest(unix.NFTA_EXPR_DATA,
			num(unix.NFTA_CT_KEY, unix.NFT_CT_ZONE), num(unix.NFTA_CT_SREG, reg0), attr(unix.NFTA_CT_DIRECTION, []byte{0}))...)
		return append(build(family, lookup(set, []field{f})...), zone)
	}
}

// EtherDaddrMap is `ether daddr set FIELD map @set`.
func EtherDaddrMap(set string, f field) Part {
	return part(append(lookup(set, []field{f}),
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: reg0, Base: expr.PayloadBaseLLHeader, Offset: 0, Len: 6})...)
}

// InProtoPortDaddr is `meta l4proto . th dport . ip daddr @set`.
func InProtoPortDaddr(set string, v6 bool) Part {
	return In(set, FieldProto, FieldPort, FieldDaddr(v6))
}
