package policy

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Egress is the parsed ServiceSpec.AllowTo of a service that has one.
type Egress []model.Destination

// EgressOf parses a list. An entry that this version cannot parse allows nothing.
func EgressOf(allowTo []string) (out Egress) {
	for _, text := range allowTo {
		if d, err := model.ParseDestination(text); err == nil {
			out = append(out, d)
		}
	}
	return out
}

// Allows reports whether tasks may connect to an address outside their networks. Port 0 stands for all ports.
func (e Egress) Allows(a netip.Addr, port uint16) bool {
	return !Routed(a) || slices.ContainsFunc(e, func(d model.Destination) bool {
		return d.Range.Contains(a) && (d.Port == 0 || d.Port == port)
	})
}

// Routed reports whether a gateway passes packets for an address on. Egress policies apply to no others.
func Routed(a netip.Addr) bool { return a.IsGlobalUnicast() || a.Is4() && a.IsLinkLocalUnicast() }
