package ipam

import (
	"fmt"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
)

// Room counts the addresses of one family of a network, like Usage.
type Room struct {
	Used, Free float64
	IPv6       bool
}

// RoomOf returns the room of the family with the fewest free addresses. Subnets that are being removed do not count.
// used returns the first result of Usage for a subnet.
func RoomOf(n model.Network, used func(model.Subnet) float64) (least Room) {
	for i, is6 := range n.Families() {
		r := Room{IPv6: is6}
		for _, sub := range n.Subnets {
			if sub.Prefix.Addr().Is6() == is6 && !sub.Removing {
				_, size := Usage(sub, nil)
				u := used(sub)
				r.Used, r.Free = r.Used+u, r.Free+size-u
			}
		}
		if i == 0 || r.Free < least.Free {
			least = r
		}
	}
	return least
}

// RoomAmong is RoomOf for the held addresses of a network.
func RoomAmong(n model.Network, held []netip.Addr) Room {
	return RoomOf(n, func(sub model.Subnet) float64 {
		used, _ := Usage(sub, held)
		return used
	})
}

// NearlyFull reports whether 90 % of the addresses are used, or more.
func (r Room) NearlyFull() bool { return r.Used > 0 && r.Used >= 9*r.Free }

// Describe says how full a network is.
func (r Room) Describe(network string) string {
	family := ""
	if r.IPv6 {
		family = "IPv6 "
	}
	return fmt.Sprintf("network %s has %.0f of its %.0f %saddresses in use", network, r.Used, r.Used+r.Free, family)
}

// Cure names the command that gives an overlay network more addresses of the family.
func (r Room) Cure(network string) string {
	free := "auto"
	if r.IPv6 {
		free = "auto6"
	}
	return fmt.Sprintf("add a subnet with `swarmnet network update --subnet-add %s %s`", free, network)
}
