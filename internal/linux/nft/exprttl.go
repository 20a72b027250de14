package nft

import "github.com/google/nftables/expr"

// TTL is the field `ip ttl`, or `ip6 hoplimit`. The packet must have that family.
type TTL struct{ V6 bool }

func (f TTL) offset() uint32 {
	if f.V6 {
		return 7
	}
	return 8
}

// Is is `ip ttl N`.
func (f TTL) Is(n byte) Part { return payloadIs(expr.PayloadBaseNetworkHeader, f.offset(), []byte{n}) }

// Below is `ip ttl < N`.
func (f TTL) Below(n byte) Part {
	load := &expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseNetworkHeader, Offset: f.offset(), Len: 1}
	return part(load, compare(expr.CmpOpLt, []byte{n}))
}

// Set is `ip ttl set N`. Like nft(8), it writes the whole word of IPv4's checksum.
func (f TTL) Set(n byte) Part {
	const header, checksumAt = expr.PayloadBaseNetworkHeader, 10
	write := &expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: reg0, Base: header, Offset: f.offset()}
	if f.V6 {
		write.Len = 1
		return part(&expr.Immediate{Register: reg0, Data: []byte{n}}, write)
	}
	write.Len = 2
	write.CsumType = expr.CsumTypeInet
	write.CsumOffset = checksumAt
	return part(&expr.Payload{DestRegister: reg0, Base: header, Offset: f.offset(), Len: 2},
		&expr.Bitwise{SourceRegister: reg0, DestRegister: reg0, Len: 2, Mask: []byte{0, 0xff}, Xor: []byte{n, 0}},
		write)
}

// RoutedTo is `fib daddr oifname NAME`.
func RoutedTo(name string) Part {
	return part(&expr.Fib{Register: reg0, FlagDADDR: true, ResultOIFNAME: true}, compare(expr.CmpOpEq, ifname(name)))
}
