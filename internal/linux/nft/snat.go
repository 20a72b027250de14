package nft

import (
	"net/netip"

	"github.com/google/nftables/expr"
)

// SNATTo is `snat to ADDR`. The port is kept if it is free.
func SNATTo(addr netip.Addr) Part {
	nat := dnat(addr.Is6())
	nat.Type = expr.NATTypeSourceNAT
	return part(&expr.Immediate{Register: reg0, Data: addr.AsSlice()}, nat)
}
