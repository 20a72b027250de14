package dockerapi

import (
	"fmt"
	"iter"

	"github.com/swarmnet/swarmnet/model"
)

// countedTasks returns a placeholder for each completion of a job whose task was deleted. Docker's CLI waits for a job
// until it has seen a complete task in every slot. Only its filters, service and _up-to-date, select them.
func (f filters) countedTasks(services serviceMap) iter.Seq[model.Task] {
	return func(yield func(model.Task) bool) {
		if len(f) != 2 || len(f["service"]) != 1 || len(f["_up-to-date"]) == 0 {
			return
		}
		s := services[model.ServiceID(f["service"][0])]
		for _, slots := range s.Finished {
			for slot := slots.First; slot <= slots.Last && !slots.Failed; slot++ {
				id := model.DeriveID("counted", string(s.ID), fmt.Sprint(s.Update.SpecVersion, slot))
				if !yield(model.Task{
					ID: model.TaskID(id), Meta: s.Meta, Service: s.ID, ServiceName: s.Spec.Name, Slot: slot,
					SpecVersion: s.SpecVersion, Desired: model.DesireRunning,
					Status: model.TaskStatus{State: model.TaskComplete, At: s.Meta.UpdatedAt},
				}) {
					return
				}
			}
		}
	}
}
