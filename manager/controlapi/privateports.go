package controlapi

import (
	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// openedPorts warns if a change of a service, which has led to v, has opened a port at more addresses.
func openedPorts(v *state.State, id model.ServiceID, was model.ServiceSpec) []string {
	now, _ := v.Service(id)
	return ordered.Map(privateports.OfUpdate(now.Spec, was), privateports.Warning.String)
}
