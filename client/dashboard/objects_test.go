package dashboard

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestTaskOfADownNodeIsABackendOnlyIfItIsTheLast(t *testing.T) {
	running := func(id model.TaskID, service model.ServiceID, node model.NodeID) model.Task {
		status := model.TaskStatus{State: model.TaskRunning}
		return model.Task{ID: id, Service: service, Node: node, Desired: model.DesireRunning, Status: status}
	}
	s := snapshot{
		nodes: []model.Node{{ID: "down", Status: model.NodeStatus{State: model.NodeDown}}},
		tasks: []model.Task{running("dead", "web", "down"), running("alive", "web", "up"), running("last", "db", "down")},
	}
	tasks := s.tables(findings{})["task"]
	for id, want := range map[string]string{"dead": "false", "alive": "true", "last": "true"} {
		if got := string(tasks[id]); !strings.Contains(got, `"backend":`+want) {
			t.Errorf("task %s is %s, want backend %s", id, got, want)
		}
	}
}

func TestServiceHasItsImage(t *testing.T) {
	pinned := &model.Container{Image: "docker.io/library/nginx:alpine@sha256:" + strings.Repeat("a", 64)}
	for want, container := range map[string]*model.Container{"nginx:alpine": pinned, "": nil} {
		var s serviceWithStatus
		s.Spec.Task.Container = container
		if got := serviceOf(s, findings{})["image"]; got != want {
			t.Errorf("image %q, want %q", got, want)
		}
	}
}
