package nft

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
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

// ctID is NFT_CT_ID.
const ctID = 23

// fieldConnection is `ct id`.
var fieldConnection = field{func(r uint32) expr.Any { return &expr.Ct{Key: ctID, Register: r} }, 1}

// MarksByConnection returns the map of SaveMark and RestoreMark. Its key is no address with a port, because nft 1.0.6
// could not load a saved rule that adds such a key for IPv6.
func MarksByConnection(name string) RawSet {
	const capacity = 1 << 20
	s := Set{Key: Type{TypeNumber.Magic, 4, source(exprCT, ctID, math.MaxUint32), true}, Data: TypeMark, HostOrder: true}
	return RawSet{Name: name, Attrs: slices.Concat(
		num(unix.NFTA_SET_FLAGS, unix.NFT_SET_MAP|unix.NFT_SET_TIMEOUT|unix.NFT_SET_EVAL),
		num(unix.NFTA_SET_KEY_TYPE, s.Key.Magic), num(unix.NFTA_SET_KEY_LEN, s.Key.Len),
		num(unix.NFTA_SET_DATA_TYPE, s.Data.Magic), num(unix.NFTA_SET_DATA_LEN, s.Data.Len),
		nest(unix.NFTA_SET_DESC, num(unix.NFTA_SET_DESC_SIZE, capacity)), attr(unix.NFTA_SET_USERDATA, []byte(s.userData())))}
}

// SaveMark is `add @set { ct id timeout 1s : meta mark }`.
func SaveMark(set string) Part {
	return part(fieldConnection.load(reg32), FieldMark.load(reg32+1),
		&expr.Dynset{SrcRegKey: reg32, SrcRegData: reg32 + 1, SetName: set, Operation: unix.NFT_DYNSET_OP_ADD, Timeout: time.Second})
}

// RestoreMark is `meta mark set ct id map @set`.
func RestoreMark(set string) Part { return MarkMap(set, fieldConnection) }
