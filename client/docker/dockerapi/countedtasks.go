package dockerapi

import (
	"fmt"
	"iter"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/model"
)

// countedTasks returns a placeholder for each completion of a job whose task was deleted. Docker's CLI waits for a job
// until it has seen a complete task in every slot. Only its filters, service and _up-to-date, select them.
func countedTasks(args filter.Args, services serviceMap) iter.Seq[model.Task] {
	return func(yield func(model.Task) bool) {
		if len(args) != 2 || len(args["service"]) != 1 || !args.Has("_up-to-date") {
			return
		}
		s := services[model.ServiceID(args["service"][0])]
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
