package web

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet"
)

func TestTaskOfADownNodeIsABackendOnlyIfItIsTheLast(t *testing.T) {
	running := func(id swarmnet.TaskID, service swarmnet.ServiceID, node swarmnet.NodeID) swarmnet.Task {
		status := swarmnet.TaskStatus{State: swarmnet.TaskRunning}
		return swarmnet.Task{ID: id, Service: service, Node: node, Desired: swarmnet.DesireRunning, Status: status}
	}
	s := snapshot{
		nodes: []swarmnet.Node{{ID: "down", Status: swarmnet.NodeStatus{State: swarmnet.NodeDown}}},
		tasks: []swarmnet.Task{running("dead", "web", "down"), running("alive", "web", "up"), running("last", "db", "down")},
	}
	tasks := s.tables(findings{})["task"]
	for id, want := range map[string]string{"dead": "false", "alive": "true", "last": "true"} {
		if got := string(tasks[id]); !strings.Contains(got, `"backend":`+want) {
			t.Errorf("task %s is %s, want backend %s", id, got, want)
		}
	}
}

func TestServiceHasItsImage(t *testing.T) {
	pinned := &swarmnet.Container{Image: "docker.io/library/nginx:alpine@sha256:" + strings.Repeat("a", 64)}
	for want, container := range map[string]*swarmnet.Container{"nginx:alpine": pinned, "": nil} {
		var s serviceWithStatus
		s.Spec.Task.Container = container
		if got := serviceOf(s, findings{})["image"]; got != want {
			t.Errorf("image %q, want %q", got, want)
		}
	}
}
