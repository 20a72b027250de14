package findings

import (
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// histories returns the tasks of slots that are separated by commas. The last word of a slot is its current task.
func histories(s model.Service, slots string) (tasks []*model.Task) {
	unhealthy := model.CauseUnhealthy.Of("exit status 1")
	statuses := map[string]model.TaskStatus{
		"starting":  {State: model.TaskStarting},
		"running":   {State: model.TaskRunning},
		"ailing":    {State: model.TaskRunning, Cause: unhealthy},
		"unhealthy": {State: model.TaskFailed, Cause: unhealthy},
		"crashed":   {State: model.TaskFailed, Cause: model.CauseExited.Of("1")},
		"drained":   {State: model.TaskShutdown},
	}
	for i, slot := range strings.Split(slots, ",") {
		for word := range strings.FieldsSeq(slot) {
			task := s.NextTask(uint32(i + 1))
			task.Node, task.Desired, task.Status = nodeID(i), model.DesireShutdown, statuses[word]
			tasks = append(tasks, &task)
		}
		tasks[len(tasks)-1].Desired = model.DesireRunning
	}
	return tasks
}

func TestACheckThatStopsSeveralMembersShouldOnlyReport(t *testing.T) {
	type spec = model.ServiceSpec
	kinds := map[string]func(*spec){
		"data":      func(*spec) {},
		"hostnames": func(s *spec) { s.Task.Mounts, s.Task.Hostname = nil, "n{{.Task.Slot}}" },
		"stateless": func(s *spec) { s.Task.Mounts = nil },
		"reports":   func(s *spec) { s.Task.ReportUnhealthy = true },
		"job":       func(s *spec) { s.Mode = model.ReplicatedJob },
	}
	for text, want := range map[string]bool{
		"data: unhealthy, unhealthy":                                  true,
		"data: unhealthy crashed starting, unhealthy crashed":         true,
		"hostnames: unhealthy starting, unhealthy unhealthy starting": true,
		"data: unhealthy starting, running":                           false,
		"data: unhealthy running, unhealthy running":                  false,
		"data: unhealthy drained crashed, unhealthy drained crashed":  false,
		"data: crashed, crashed":                                      false,
		"data: ailing, ailing":                                        false,
		"stateless: unhealthy, unhealthy":                             false,
		"reports: unhealthy, unhealthy":                               false,
		"job: unhealthy, unhealthy":                                   false,
	} {
		kind, slots, _ := strings.Cut(text, ":")
		in, s := withService(t, "2")
		kinds[kind](&s.Spec)
		found := in.failing(s, histories(s, slots))
		advises := func(f Finding) bool { return strings.Contains(f.Cure, "--on-unhealthy report") }
		if got := slices.ContainsFunc(found, advises); got != want {
			t.Errorf("%s: advised %t, want %t: %+v", text, got, want, found)
		}
	}
}
