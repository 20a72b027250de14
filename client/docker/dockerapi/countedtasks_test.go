package dockerapi

import (
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/model"
)

func TestCountedCompletionsHavePlaceholders(t *testing.T) {
	s := model.Service{ID: "job", SpecVersion: 3, Spec: model.ServiceSpec{Mode: model.ReplicatedJob}}
	s.Update.SpecVersion = 2
	s.Finished = []model.FinishedSlots{{First: 1, Last: 2}, {First: 3, Last: 4, Failed: true}, {First: 6, Last: 6}}
	f := filter.Args{"service": {"job"}, "_up-to-date": {"true"}}
	var slots []int
	for task := range countedTasks(f, serviceMap{s.ID: s}) {
		if d := showTask(task, s); upToDate(task, s) && d.Status.State == "complete" && d.JobIteration.Index == 2 {
			slots = append(slots, d.Slot)
		}
	}
	if !slices.Equal(slots, []int{0, 1, 5}) {
		t.Errorf("the complete slots are %v", slots)
	}
	delete(f, "_up-to-date")
	for task := range countedTasks(f, serviceMap{s.ID: s}) {
		t.Errorf("`docker service ps` gets %s", task)
	}
}
