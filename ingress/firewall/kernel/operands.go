package kernel

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/google/nftables/expr"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// addressAt identifies the address that begins at an offset of the IPv4 or IPv6 header.
func addressAt(offset, length uint32) loaded {
	switch {
	case offset == 12 && length <= net.IPv4len:
		return source4
	case offset == 16 && length <= net.IPv4len:
		return destination4
	case offset == 8 && length > 1: // one byte may be the TTL of IPv4
		return source6
	case offset == 24:
		return destination6
	}
	return unknown
}

// comparedPrefix returns the addresses that pass a comparison after a mask, which may be nil. It returns zero if they
// are no prefix.
func comparedPrefix(e *expr.Cmp, mask net.IPMask, v6 bool) netip.Prefix {
	whole := make([]byte, net.IPv4len)
	if v6 {
		whole = make([]byte, net.IPv6len)
	}
	bits := 8 * copy(whole, e.Data)
	if mask != nil {
		bits, _ = mask.Size()
	}
	if e.Op != expr.CmpOpEq || bits == 0 {
		return netip.Prefix{}
	}
	addr, _ := netip.AddrFromSlice(whole)
	return netip.PrefixFrom(addr, bits)
}

// multiport adds a struct xt_multiport_v1 (linux/netfilter/xt_multiport.h) to the rule. It returns false unless that
// lists destination ports.
func multiport(r *firewall.Rule, data []byte) bool {
	const destination = 1
	var m struct {
		Kind, Count uint8
		Ports       [15]uint16
		BeginsRange [15]bool
		Invert      bool
	}
	if _, err := binary.Decode(data, binary.NativeEndian, &m); err != nil || m.Kind != destination || m.Invert {
		return false
	}
	count := min(int(m.Count), len(m.Ports))
	for i, n := 0, 0; i < count; i, n = i+1, n+1 {
		first := m.Ports[i]
		if m.BeginsRange[i] && i+1 < count {
			i++
		}
		r.Multiport[n] = [2]uint16{first, m.Ports[i]}
	}
	return true
}
