package ops

import (
	"context"

	"github.com/swarmnet/swarmnet/client/backends"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// NewBackendChoice returns a choice without tasks. It reads only the absent nodes, because proxies poll each service.
func NewBackendChoice(ctx context.Context, control pb.ControlClient) (backends.Choice, error) {
	absent := []pb.NodeState{pb.NodeState_NODE_STATE_DISCONNECTED, pb.NodeState_NODE_STATE_DOWN}
	list, err := allPages(func(token string) ([]*pb.Node, string, error) {
		r, err := control.ListNodes(ctx, &pb.ListNodesRequest{States: absent, PageSize: pageSize, PageToken: token})
		return r.GetNodes(), r.GetNextPageToken(), err
	})
	if err != nil {
		return backends.Choice{}, err
	}
	nodes, err := ordered.Convert(list, wire.NodeFromProto)
	return backends.NewChoice(nodes), err
}

// AddToBackendChoice adds any selection of tasks to a choice, such as a page or those of one node. If the answer for a
// task depends on the other tasks of its service, it reads and adds those, too.
func AddToBackendChoice(ctx context.Context, control pb.ControlClient, choice backends.Choice, tasks []model.Task) error {
	choice.Add(tasks...)
	complete := map[model.ServiceID]bool{}
	for _, t := range tasks {
		if complete[t.In()] || !choice.IsLastResort(t) {
			continue
		}
		complete[t.In()] = true
		list, err := listTasks(ctx, control, TaskSource{Service: string(t.In())})
		if err != nil && !IsNotFound(err) { // the service may have been removed meanwhile
			return err
		}
		others, err := ordered.Convert(list, wire.TaskFromProto)
		if err != nil {
			return err
		}
		choice.Add(others...)
	}
	return nil
}
