package controlapi

import (
	"net/netip"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// restoreRanges gives private ports their prefix lengths back. An older client that changes any port sends them all,
// each with the first address of its range, which would then have to be a floating IP.
func restoreRanges(v *state.State, asked []*pb.PortSpec, current []swarmnet.PortSpec) {
	lengths := map[swarmnet.PortSpec]uint32{}
	for _, p := range current {
		if length := p.PrefixLen; length != 0 {
			p.PrefixLen = 0
			lengths[p] = length
		}
	}
	if len(lengths) == 0 {
		return
	}
	floats := map[netip.Addr]bool{}
	for a := range v.FloatingAddresses() {
		for _, ip := range a.Spec.IPs {
			floats[ip] = true
		}
	}
	for _, m := range asked {
		p, _ := wire.PortSpecFromProto(m) // the whole spec is checked later
		if length, wasPrivate := lengths[p]; wasPrivate && !floats[p.HostIP] {
			m.PrefixLen = length
		}
	}
}

// openedPorts warns if a change of a service, which has led to v, has opened a port at more addresses.
func openedPorts(v *state.State, id swarmnet.ServiceID, was swarmnet.ServiceSpec) []string {
	now, _ := v.Service(id)
	return ordered.Map(privateports.OfUpdate(now.Spec, was), privateports.Warning.String)
}
