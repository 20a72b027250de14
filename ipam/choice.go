package ipam

import (
	"fmt"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
)

// CheckChoice returns the reason why no service can choose an address on a network, whoever holds it. A network that
// has no subnets yet is judged by those that its spec names.
func CheckChoice(n model.Network, a netip.Addr) error {
	sub, inside := n.SubnetOf(a)
	for _, wish := range n.Spec.IPAM {
		if len(n.Subnets) == 0 && wish.Subnet.Contains(a) {
			sub = Make(wish.Subnet, wish, n.Spec.Internal)
			inside = true
		}
	}
	switch {
	case !inside:
		return fmt.Errorf("address %s is outside the subnets of network %s", a, n.Spec.Name)
	case sub.Removing:
		return fmt.Errorf("address %s is in subnet %s, which network %s is giving up", a, sub.Prefix, n.Spec.Name)
	case !Usable(sub, a):
		return fmt.Errorf("address %s is the %s address of network %s", a, Reserved(sub, a), n.Spec.Name)
	}
	return nil
}
