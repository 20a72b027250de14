package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// portsByNumber has ports by their published number, in the order of their addition. Only ports with the same number
// can clash, so a check of thousands need not compare each with each.
type portsByNumber map[uint16][]model.PortSpec

func (b portsByNumber) add(ports ...model.PortSpec) {
	for _, p := range ports {
		b[p.Published] = append(b[p.Published], p)
	}
}

func (b portsByNumber) clashesWith(p model.PortSpec) bool {
	return slices.ContainsFunc(b[p.Published], p.Clashes)
}

// overlapText returns " on RANGE" if p clashes with a private port, or else "". A private port is open only at those
// addresses of a node that lie in RANGE.
func (b portsByNumber) overlapText(p model.PortSpec) string {
	for _, q := range b[p.Published] {
		if q.IsPrivate() && p.Clashes(q) {
			return " on " + q.HostText()
		}
	}
	return ""
}

// portRequests are the ports that a spec asks for.
type portRequests struct {
	numbered       portsByNumber
	dynamic        map[model.PortSpec]bool // those without a number, for which the managers choose one
	ignoresAddress bool                    // HostIP does not tell ports apart, as on older managers
}

func (x *tx) requestedPorts(spec model.ServiceSpec) portRequests {
	r := portRequests{numbered: make(portsByNumber, len(spec.Ports)), dynamic: map[model.PortSpec]bool{}}
	r.ignoresAddress = x.s.Level() < model.FloatingLevel
	for _, p := range spec.Ports {
		if p.Published == 0 {
			r.dynamic[p] = true
		} else {
			r.numbered.add(p)
		}
	}
	return r
}

// has reports whether an allocated port is requested, either by its number or as a dynamic port.
func (r portRequests) has(p model.PortSpec) bool {
	for _, q := range r.numbered[p.Published] {
		if q.Protocol == p.Protocol && (r.ignoresAddress || q.Clashes(p)) {
			// This request takes the port, so it alone decides. Even a dynamic request cannot keep p against it.
			return q == p
		}
	}
	inDynamicRange := p.Published >= model.FirstDynamicPort && p.Published <= model.LastDynamicPort
	p.Published = 0 // as it was requested
	return inDynamicRange && r.dynamic[p]
}
