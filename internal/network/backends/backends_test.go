package backends

import (
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
)

var nodes = []swarmnet.Node{
	{ID: "reconnecting", Status: swarmnet.NodeStatus{State: swarmnet.NodeDisconnected}},
	{ID: "awaited", Status: swarmnet.NodeStatus{State: swarmnet.NodeDisconnected, Awaited: time.Unix(1, 0)}},
	{ID: "down", Status: swarmnet.NodeStatus{State: swarmnet.NodeDown}},
}

// taskLike returns a running task with the traits in its name, which "+" separates. Any other word is its node.
func taskLike(name string) swarmnet.Task {
	t := swarmnet.Task{Service: "web", Desired: swarmnet.DesireRunning}
	t.Status.State = swarmnet.TaskRunning
	for trait := range strings.SplitSeq(name, "+") {
		switch trait {
		case "starting":
			t.Status.State = swarmnet.TaskStarting
		case "draining":
			t.Desired = swarmnet.DesireDraining
		case "unhealthy":
			t.Status.Health = swarmnet.Unhealthy
		case "kept":
			t.Status.Cause = swarmnet.CauseUnhealthy.Of("")
		case "lingering":
			t.Status.Cause = swarmnet.CauseLingering.Of("")
		case "unkillable":
			t.Status.Cause = swarmnet.CauseUnkillable.Of("")
		case "fenced":
			t.Spec.NodeLoss.Action = swarmnet.NodeLossFence
		case "member":
			t.Service, t.Member = "", "web"
		case "alone":
			t.Service = ""
		case "other":
			t.Service = "other"
		default:
			t.Node = swarmnet.NodeID(trait)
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
