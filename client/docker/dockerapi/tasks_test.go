package dockerapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// downNodeAPI is a cluster with the nodes up and down. Its running tasks are called SERVICE-NODE, and each has a page
// of its own.
type downNodeAPI struct {
	grpc.ClientConnInterface
	tasks []string
}

func (a downNodeAPI) Invoke(_ context.Context, _ string, in, out any, _ ...grpc.CallOption) error {
	node := func(id string) *pb.Node {
		state := map[string]model.NodeState{"up": model.NodeReady, "down": model.NodeDown}[id]
		return wire.NodeToProto(model.Node{
			ID: model.NodeID(id), Status: model.NodeStatus{State: state},
		})
	}
	switch out := out.(type) {
	case *pb.ListNodesResponse:
		out.Nodes = []*pb.Node{node("up"), node("down")}
	case *pb.Node:
		out.Id = in.(*pb.ObjectRef).GetRef()
	case *pb.Service:
		out.Id = in.(*pb.ObjectRef).GetRef()
	case *pb.ListTasksResponse:
		a.listTasks(in.(*pb.ListTasksRequest), out)
	}
	return nil
}

func (a downNodeAPI) listTasks(req *pb.ListTasksRequest, out *pb.ListTasksResponse) {
	first, _ := strconv.Atoi(req.GetPageToken()) // 0 for the first page
	for i := first; i < len(a.tasks); i++ {
		id := a.tasks[i]
		service, node, _ := strings.Cut(id, "-")
		hasID := len(req.GetIdPrefixes()) == 0 || slices.Contains(req.GetIdPrefixes(), id)
		if hasID && strings.HasPrefix(service, req.GetService()) && strings.HasPrefix(node, req.GetNode()) {
			out.NextPageToken = strconv.Itoa(i + 1)
			out.Tasks = []*pb.Task{wire.TaskToProto(model.Task{
				ID: model.TaskID(id), Service: model.ServiceID(service), Node: model.NodeID(node),
				Desired: model.DesireRunning, Status: model.TaskStatus{State: model.TaskRunning},
			})}
			return
		}
	}
}

func TestTasksOfADownNodeAreShutDownUnlessTheyAreTheLast(t *testing.T) {
	api := downNodeAPI{tasks: []string{"web-down", "db-down", "web-up"}}
	dial := func(context.Context) (grpc.ClientConnInterface, error) { return api, nil }
	for path, want := range map[string]string{
		`/tasks`: "web-down:shutdown db-down:running web-up:running",
		`/tasks?filters={"service":["web"],"desired-state":["running"]}`: "web-up:running",
		`/tasks?filters={"desired-state":["shutdown"]}`:                  "web-down:shutdown",
		`/tasks?filters={"node":["down"]}`:                               "web-down:shutdown db-down:running",
		`/tasks/web-down`:                                                "web-down:shutdown",
		`/tasks/db-down`:                                                 "db-down:running",
	} {
		w := httptest.NewRecorder()
		Handler(ops.Client{Dial: dial}, Options{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		var tasks []swarm.Task
		if err := json.Unmarshal([]byte("["+strings.Trim(w.Body.String(), "[]\n")+"]"), &tasks); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		var got []string
		for _, task := range tasks {
			got = append(got, task.ID+":"+string(task.DesiredState))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: status %d with %q, want %q", path, w.Code, got, want)
		}
	}
}
