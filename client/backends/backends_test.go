package backends

import (
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

var nodes = []model.Node{
	{ID: "reconnecting", Status: model.NodeStatus{State: model.NodeDisconnected}},
	{ID: "awaited", Status: model.NodeStatus{State: model.NodeDisconnected, Awaited: time.Unix(1, 0)}},
	{ID: "down", Status: model.NodeStatus{State: model.NodeDown}},
}

// taskLike returns a running task with the traits in its name, which "+" separates. Any other word is its node.
func taskLike(name string) model.Task {
	t := model.Task{Service: "web", Desired: model.DesireRunning}
	t.Status.State = model.TaskRunning
	for trait := range strings.SplitSeq(name, "+") {
		switch trait {
		case "starting":
			t.Status.State = model.TaskStarting
		case "draining":
			t.Desired = model.DesireDraining
		case "unhealthy":
			t.Status.Health = model.Unhealthy
		case "kept":
			t.Status.Cause = model.CauseUnhealthy.Of("")
		case "lingering":
			t.Status.Cause = model.CauseLingering.Of("")
		case "unkillable":
			t.Status.Cause = model.CauseUnkillable.Of("")
		case "fenced":
			t.Spec.NodeLoss.Action = model.NodeLossFence
		case "member":
			t.Service, t.Member = "", "web"
		case "alone":
			t.Service = ""
		case "other":
			t.Service = "other"
		default:
			t.Node = model.NodeID(trait)
		}
	}
	return t
}

func TestOnlyTheBestTasksOfAServiceGetTraffic(t *testing.T) {
	for tasks, want := range map[string]string{
		"ready reconnecting awaited unhealthy+kept down": "ready reconnecting",
		"down unhealthy+kept awaited":                    "awaited",
		"down unhealthy+kept":                            "unhealthy+kept",
		"down down+unhealthy+kept starting draining":     "down down+unhealthy+kept",
		"down other":                     "down other",
		"fenced fenced+down":             "fenced",
		"fenced+down":                    "",
		"unhealthy lingering unkillable": "",
		"member member+down":             "member",
		"member+unhealthy+kept alone":    "",
	} {
		choice := NewChoice(nodes)
		for _, name := range strings.Fields(tasks) {
			choice.Add(taskLike(name))
		}
		var got []string
		for _, name := range strings.Fields(tasks) {
			if choice.Includes(taskLike(name)) {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("of %q, %q get traffic, want %q", tasks, got, want)
		}
	}
}
