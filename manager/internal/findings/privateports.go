package findings

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/manager/state"
)

// PortWarnings returns the ways in which a service is less private than its ports and networks suggest.
func PortWarnings(v *state.State, s swarmnet.ServiceSpec) []privateports.Warning {
	var mapped []netip.Addr
	if slices.ContainsFunc(s.Ports, privateports.IsRestricted) {
		for n := range v.Shared().Nodes() {
			mapped = append(mapped, privateports.MappedAddrs(n.Description)...)
		}
	}
	return privateports.OfServiceBehindNAT(s, mapped)
}

// openPorts returns the PortWarnings of a service as notes.
func (in Input) openPorts(s swarmnet.Service) (out []Finding) {
	for _, w := range PortWarnings(in.View, s.Spec) {
		out = append(out, ServiceObject(s).note("private-port", w.Found, w.Fix))
	}
	remindOfStackFile(s, out)
	return out
}
