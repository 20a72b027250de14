package nft

import (
	"github.com/google/nftables/expr"
)

// A host that saves its firewall also saves our tables, and loads them when it boots. If the daemon does not start
// then, the loaded rules would redirect published ports to a missing fabric, and other programs could not use these
// ports. So such rules must only work in tables that the daemon created. A rule with Live matches if the number live
// is in the set of LiveSet. If nft(8) saves and loads the set, it reverses the octets of the number, because the set
// does not specify their order. The rest of the copy is unchanged. So the daemon can activate the table by replacing
// one element.
//
// The number is compared through the packet's priority. This is the only field that nft(8) can compare with such a
// set and that nothing else needs: the kernel sets it again when it forwards the packet.
const live = 1 << 24

// typeClass is the type of a packet's priority (`classid`).
var typeClass = Type{Magic: 23, Len: 4}

// LiveSet returns the set that Live uses.
func LiveSet() Set {
	return Set{Name: "live", Key: typeClass, Elems: map[string]string{string(native(live)): ""}}
}

// Live is `meta priority set 100:0 meta priority @live`. It matches in a table that the daemon created, but not in a
// copy that nft(8) has loaded.
func Live() Part {
	return part(&expr.Immediate{Register: reg0, Data: native(live)}, &expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: reg0},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, Register: reg32}, &expr.Lookup{SourceRegister: reg32, SetName: LiveSet().Name})
}
