package kernel

import (
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// heldMatch matches the packets to some held ports.
type heldMatch struct{ family, toPorts nft.Part }

// addOneFamilySets adds the sets held4 and held6 to the host's table, with the ports on 0.0.0.0 and on [::]. They are
// held only in that IP family, because another program may have the port in the other. An empty set is left out, so that
// a host without such ports gets no rule for them.
func addOneFamilySets(t *nft.Table, ports []ingress.Port) (matches []heldMatch) {
	for _, only := range []ingress.Family{ingress.OnlyIPv4, ingress.OnlyIPv6} {
		v6 := only == ingress.OnlyIPv6
		if held := heldSet("held"+familySuffix(v6), ports, only); len(held.Elems) > 0 {
			t.Sets = append(t.Sets, held)
			matches = append(matches, heldMatch{nft.NFProto(v6), nft.In(held.Name, nft.FieldProto, nft.FieldPort)})
		}
	}
	return matches
}
