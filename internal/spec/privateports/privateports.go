// Package privateports keeps ports private when a spec is replaced by one that cannot know their ranges: an earlier
// version, or that of Docker's client.
package privateports

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// number identifies a port across versions of a spec, whatever its address.
type number struct {
	protocol  model.Protocol
	published uint16
	target    uint16 // only if the cluster chooses the published port
}

func numberOf(p model.PortSpec) number {
	if p.Published == 0 {
		return number{protocol: p.Protocol, target: p.Target}
	}
	return number{protocol: p.Protocol, published: p.Published}
}

// place is a number with the addresses at which it is open.
type place struct {
	number
	addrs netip.Prefix
}

func placeOf(p model.PortSpec) place { return place{numberOf(p), p.HostRange()} }

func placesOf(ports []model.PortSpec) map[place]bool {
	out := make(map[place]bool, len(ports))
	for _, p := range ports {
		out[placeOf(p)] = true
	}
	return out
}

func privateByNumber(ports []model.PortSpec) map[number][]model.PortSpec {
	out := map[number][]model.PortSpec{}
	for _, p := range ports {
		if p.IsPrivate() {
			out[numberOf(p)] = append(out[numberOf(p)], p)
		}
	}
	return out
}

// Keep returns next, but a port on the mesh whose number is private in current opens only at addresses that it has
// there. It changes neither list.
func Keep(next, current []model.PortSpec) (out []model.PortSpec) {
	private := privateByNumber(current)
	if len(private) == 0 {
		return next
	}
	open, taken := placesOf(current), placesOf(next)
	for _, p := range next {
		ranges, isPrivate := private[numberOf(p)]
		if !isPrivate || p.Mode != model.PublishIngress || open[placeOf(p)] {
			out = append(out, p)
			continue
		}
		for _, q := range ranges {
			if !taken[placeOf(q)] {
				p.HostIP, p.PrefixLen = q.HostIP, q.PrefixLen
				out = append(out, p)
			}
		}
		private[numberOf(p)] = nil // each range leads to one target
	}
	return out
}

// MarkNotFloating makes the ports on the mesh private whose address is not a floating IP.
func MarkNotFloating(ports []model.PortSpec, floating []model.FloatingAddress) []model.PortSpec {
	cluster := model.ClusterView{Floating: floating}
	out := slices.Clone(ports)
	for i, p := range out {
		if _, floats := cluster.FloatingAt(p.HostIP); p.Floats() && !floats {
			out[i].PrefixLen = uint32(p.HostIP.BitLen())
		}
	}
	return out
}
