package nft

import (
	"net/netip"

	"github.com/google/nftables/expr"
)

// PriorityIs is `meta priority CLASS`.
func PriorityIs(class uint32) Part { return comparePriority(expr.CmpOpEq, class) }

func comparePriority(op expr.CmpOp, class uint32) Part {
	return part(&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: reg0}, compare(op, native(class)))
}

// SetPriority is `meta priority set CLASS`.
func SetPriority(class uint32) Part {
	return part(&expr.Immediate{Register: reg0, Data: native(class)},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: reg0})
}

// CTReplySaddr is `ct reply ip saddr ADDRESS`, or the same with ip6. It matches connections whose destination was
// translated to that address.
func CTReplySaddr(a netip.Addr) Part {
	const dst = false
	return part(loadTuple(expr.CtDirReply, a.Is6(), dst, reg0), compare(expr.CmpOpEq, a.AsSlice()))
}
