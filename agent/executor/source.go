package executor

import (
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
)

// Source identifies a workload in the places that get its output. A sandbox has no service and no slot.
type Source struct {
	ID                   model.TaskID
	ServiceID            model.ServiceID
	Name, Service, Stack string
	Slot                 uint32
}

// SourceOf returns the Source of a task or sandbox.
func SourceOf(t model.Task) Source {
	s := Source{ID: t.ID, ServiceID: t.Service, Name: t.Name(), Stack: t.Spec.Labels[dnsnames.LabelStack], Slot: t.Slot}
	if !t.Standalone() {
		s.Service = t.ServiceName
	}
	return s
}
