package nft

import (
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// CTOriginalDaddrIn is `ct original ip daddr PREFIX`, or the same with ip6. It matches the destination of a connection
// before any translation. The prefix must not be empty. The library cannot encode this key with a direction.
func CTOriginalDaddrIn(p netip.Prefix) Part {
	key, addr := uint32(unix.NFT_CT_DST_IP), p.Masked().Addr().AsSlice()
	if p.Addr().Is6() {
		key = unix.NFT_CT_DST_IP6
	}
	ct := slices.Concat(text(unix.NFTA_EXPR_NAME, "ct"), nest(unix.NFTA_EXPR_DATA,
		num(unix.NFTA_CT_KEY, key), num(unix.NFTA_CT_DREG, reg0), attr(unix.NFTA_CT_DIRECTION, []byte{0})))
	var rest []expr.Any
	if p.Bits()%8 == 0 { // as nft(8) encodes it
		addr = addr[:p.Bits()/8]
	} else {
		rest = append(rest, &expr.Bitwise{SourceRegister: reg0, DestRegister: reg0, Len: uint32(len(addr)),
			Mask: net.CIDRMask(p.Bits(), 8*len(addr)), Xor: make([]byte, len(addr))})
	}
	rest = append(rest, compare(expr.CmpOpEq, addr))
	return func(f Family) [][]byte { return append([][]byte{ct}, build(f, rest...)...) }
}

// CTSNAT is `ct status snat`, for connections with a translated source.
func CTSNAT() Part {
	const ipsSrcNAT = 1 << 4
	return ctStatus(ipsSrcNAT, expr.CmpOpNeq)
}

// Marked is `meta mark != 0`.
func Marked() Part {
	return part(&expr.Meta{Key: expr.MetaKeyMARK, Register: reg0}, compare(expr.CmpOpNeq, native(0)))
}

// SetMark is `meta mark set VALUE`.
func SetMark(value uint32) Part {
	return part(&expr.Immediate{Register: reg0, Data: native(value)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg0})
}
