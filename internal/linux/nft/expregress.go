package nft

import (
	"net"

	"github.com/google/nftables/expr"
)

// CTOriginalDestinationIn is `ct original ip daddr & MASK @set` with a mask of bits ones, or the same with ip6. With
// port, the key continues with `. ct original proto-dst`. The packet must have that family.
func CTOriginalDestinationIn(set string, v6 bool, bits int, port bool) Part {
	_, n := addrAt(v6, true)
	mask := &expr.Bitwise{
		SourceRegister: reg0, DestRegister: reg0, Len: n, Mask: net.CIDRMask(bits, 8*int(n)), Xor: make([]byte, n),
	}
	exprs := []expr.Any{loadOriginal(v6, true, reg0), mask}
	if port {
		exprs = append(exprs, &expr.Ct{Key: expr.CtKeyPROTODST, Register: reg32 + n/4, Direction: expr.CtDirOriginal})
	}
	return part(append(exprs, &expr.Lookup{SourceRegister: reg0, SetName: set})...)
}

// EtherFromTo is `ether saddr FROM ether daddr TO`, in a table of the family bridge.
func EtherFromTo(from, to [6]byte) Part {
	return payloadIs(expr.PayloadBaseLLHeader, 0, append(to[:], from[:]...))
}
