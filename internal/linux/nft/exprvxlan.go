package nft

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
)

// VNIIs is `@th,96,24 VNI`. The packet must be VXLAN (RFC 7348 section 5).
func VNIIs(vni uint32) Part {
	return part(&expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseTransportHeader, Offset: 12, Len: 3},
		compare(expr.CmpOpEq, binary.BigEndian.AppendUint32(nil, vni)[1:]))
}
