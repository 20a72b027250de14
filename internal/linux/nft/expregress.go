package nft

import (
	"net"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// CTOriginalDestinationIn is `ct original ip daddr & MASK @set` with a mask of bits ones, or the same with ip6. With
// port, the key continues with `. ct original proto-dst`. The packet must have that family.
func CTOriginalDestinationIn(set string, v6 bool, bits int, port bool) Part {
	_, n := addrAt(v6, true)
	mask := &expr.Bitwise{
		SourceRegister: reg0, DestRegister: reg0, Len: n, Mask: net.CIDRMask(bits, 8*int(n)), Xor: make([]byte, n),
	}
	return func(f Family) [][]byte {
		out := append([][]byte{loadOriginal(v6, true, reg0)}, build(f, mask)...)
		if port {
			out = append(out, slices.Concat(text(unix.NFTA_EXPR_NAME, "ct"), nest(unix.NFTA_EXPR_DATA,
				num(unix.NFTA_CT_KEY, unix.NFT_CT_PROTO_DST), num(unix.NFTA_CT_DREG, reg32+n/4),
				attr(unix.NFTA_CT_DIRECTION, []byte{0}))))
		}
		return append(out, build(f, &expr.Lookup{SourceRegister: reg0, SetName: set})...)
	}
}

// EtherFromTo is `ether saddr FROM ether daddr TO`, in a table of the family bridge.
func EtherFromTo(from, to [6]byte) Part {
	return payloadIs(expr.PayloadBaseLLHeader, 0, append(to[:], from[:]...))
}
