package nft

import "github.com/google/nftables/expr"

// FieldDestinationMAC is `ether daddr`.
var FieldDestinationMAC = field{func(r uint32) expr.Any {
	return &expr.Payload{DestRegister: r, Base: expr.PayloadBaseLLHeader, Len: 6}
}, 2}
