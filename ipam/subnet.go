// Package ipam does calculations with pools, subnets and addresses: which ones may be allocated, and which is the
// next. It stores nothing, because the allocated addresses are part of the replicated state.
package ipam

import (
	"net/netip"

	"go4.org/netipx"

	"github.com/swarmnet/swarmnet/model"
)

// Make returns a subnet with the given prefix and the requested properties. The default gateway is the first address.
// An internal network has no gateway.
func Make(prefix netip.Prefix, wish model.IPAMConfig, internal bool) model.Subnet {
	sub := model.Subnet{Prefix: prefix, Gateway: wish.Gateway, Range: wish.Range, Aux: wish.Aux}
	if internal {
		sub.Gateway = netip.Addr{}
		return sub
	}
	isAux := auxSet(sub)
	for a := prefix.Addr().Next(); !sub.Gateway.IsValid(); a = a.Next() {
		if !isAux[a] || !prefix.Contains(a.Next()) {
			sub.Gateway = a
		}
	}
	return sub
}

// Usable reports whether an endpoint, service or node may have an address. It must be in the subnet. It must not be
// the subnet's own address (for IPv6, see RFC 4291 section 2.6.1), the broadcast address of IPv4, the gateway, or an
// auxiliary address. It may be outside Range, which only limits automatic allocation.
func Usable(sub model.Subnet, a netip.Addr) bool {
	return sub.Prefix.Contains(a) && Reserved(sub, a) == ""
}

// Reserved returns the purpose of a reserved address, or an empty string.
func Reserved(sub model.Subnet, a netip.Addr) string {
	switch {
	case a == sub.Gateway:
		return "gateway"
	case a == sub.Prefix.Addr():
		return "subnet"
	case a.Is4() && a == netipx.PrefixLastIP(sub.Prefix):
		return "broadcast"
	}
	for name, aux := range sub.Aux {
		if aux == a {
			return "aux " + name
		}
	}
	return ""
}

// auxSet returns the auxiliary addresses. A subnet may have thousands, so a loop must not search them for each address.
func auxSet(sub model.Subnet) map[netip.Addr]bool {
	set := make(map[netip.Addr]bool, len(sub.Aux))
	for _, aux := range sub.Aux {
		set[aux] = true
	}
	return set
}

// bounds returns the first and the last address for automatic allocation. A Range outside the subnet is ignored,
// because it would contain no address and cause a long search.
func bounds(sub model.Subnet) netipx.IPRange {
	if sub.Range.IsValid() && sub.Range.Bits() >= sub.Prefix.Bits() && sub.Prefix.Contains(sub.Range.Addr()) {
		return netipx.RangeOfPrefix(sub.Range)
	}
	return netipx.RangeOfPrefix(sub.Prefix)
}

// First returns the lowest address for automatic allocation, or the zero Addr if there is none.
func First(sub model.Subnet) netip.Addr { return from(sub, bounds(sub).From()) }

// Next returns the lowest such address above a, or the zero Addr.
func Next(sub model.Subnet, a netip.Addr) netip.Addr { return from(sub, a.Next()) }

func from(sub model.Subnet, a netip.Addr) netip.Addr {
	b := bounds(sub)
	var isAux map[netip.Addr]bool // usually the first address is usable, and nothing needs to be built
	for ; a.IsValid() && b.Contains(a); a = a.Next() {
		if !isAux[a] && Usable(sub, a) {
			return a
		}
		if isAux == nil {
			isAux = auxSet(sub)
		}
	}
	return netip.Addr{}
}

// InRange reports whether an address may be allocated automatically.
func InRange(sub model.Subnet, a netip.Addr) bool {
	return bounds(sub).Contains(a) && Usable(sub, a)
}
