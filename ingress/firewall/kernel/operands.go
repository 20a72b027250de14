package kernel

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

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

// appendTranslation replaces the constants at the end of a list with the target of iptables that translates to them.
// hasAddr says whether the translation sets the address.
func appendTranslation(list []expr.Any, name string, hasAddr bool) []expr.Any {
	to := &xt.NatRange{}
	for len(list) > 0 { // backwards, so that the beginning of a range wins
		constant, ok := list[len(list)-1].(*expr.Immediate)
		if !ok {
			break
		}
		if len(constant.Data) == 2 {
			to.MinPort = binary.BigEndian.Uint16(constant.Data)
		} else {
			to.MinIP = constant.Data
		}
		list = list[:len(list)-1]
	}
	if hasAddr && to.MinIP == nil { // a map has the address
		to.MinPort = 0
	}
	return append(list, &expr.Target{Name: name, Info: to})
}

// natRange returns the new destination of iptables' targets DNAT and REDIRECT, or nil for other targets. Their data are a
// struct nf_nat_range or, in the first revision for IPv4, nf_nat_ipv4_multi_range_compat (linux/netfilter/nf_nat.h).
func natRange(family nftables.TableFamily, target attrs) xt.InfoAny {
	if name := target.text(unix.NFTA_TARGET_NAME); name != "DNAT" && name != "REDIRECT" {
		return nil
	}
	data, addrSize, fieldSize := target.at(unix.NFTA_TARGET_INFO), net.IPv6len, net.IPv6len
	if family == nftables.TableFamilyIPv4 {
		addrSize = net.IPv4len
		if target.number(unix.NFTA_TARGET_REV) == 0 {
			data, fieldSize = data[min(4, len(data)):], net.IPv4len // after the number of ranges
		}
	}
	const addrsAt = 4 // after the flags
	to, portsAt := &xt.NatRange{}, addrsAt+2*fieldSize
	if len(data) < portsAt+2 {
		return to
	}
	if binary.NativeEndian.Uint32(data)&unix.NF_NAT_RANGE_MAP_IPS != 0 {
		to.MinIP = net.IP(data[addrsAt:][:addrSize])
	}
	to.MinPort = binary.BigEndian.Uint16(data[portsAt:])
	return to
}
