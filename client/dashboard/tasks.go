package dashboard

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// taskPage is the number of tasks in one answer.
const taskPage = 5000

// taskCopy is a copy of the tasks and their endpoints that follows the events. They are too large to list after each
// change, because each task has a copy of its service's spec.
type taskCopy struct {
	listed uint64 // revision of the list

	mu        sync.Mutex
	tasks     map[string]model.Task
	endpoints map[string]model.Endpoint
	changed   bool
}

func (a api) copyTasks(ctx context.Context) (*taskCopy, error) {
	ctx, cancel := context.WithTimeout(wire.AcceptOld(ctx), readTimeout)
	defer cancel()
	c := &taskCopy{tasks: map[string]model.Task{}, endpoints: map[string]model.Endpoint{}, changed: true}
	for req := (&pb.ListTasksRequest{PageSize: taskPage}); ; {
		r, err := a.control.ListTasks(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, t := range r.GetTasks() {
			if c.tasks[t.GetId()], err = withoutSpec(t); err != nil {
				return nil, err
			}
		}
		for _, e := range r.GetEndpoints() {
			if c.endpoints[e.GetId()], err = wire.EndpointFromProto(e); err != nil {
				return nil, err
			}
		}
		c.listed, req.PageToken = r.GetRevision(), r.GetNextPageToken()
		if req.PageToken == "" {
			return c, nil
		}
	}
}

func withoutSpec(t *pb.Task) (model.Task, error) {
	t.Spec = nil
	return wire.TaskFromProto(t)
}

// follow applies the events since the list, and calls wake after each. When it returns, the copy is out of date.
func (c *taskCopy) follow(ctx context.Context, a api, wake func()) {
	stream, err := a.control.Events(ctx, &pb.EventsRequest{Since: c.listed, Objects: true})
	for err == nil {
		var e *pb.Event
		if e, err = stream.Recv(); err == nil {
			err = c.apply(e)
			wake()
		}
	}
}

func (c *taskCopy) apply(e *pb.Event) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch removed := e.GetAction() == "remove"; {
	case e.GetTask() != nil:
		c.tasks[e.GetId()], err = withoutSpec(e.GetTask())
	case e.GetEndpoint() != nil:
		c.endpoints[e.GetId()], err = wire.EndpointFromProto(e.GetEndpoint())
	case removed && e.GetKind() == "task":
		delete(c.tasks, e.GetId())
	case removed && e.GetKind() == "endpoint":
		delete(c.endpoints, e.GetId())
	default:
		return nil
	}
	c.changed = true
	return err
}

// fill puts the tasks and endpoints into s if they have changed since the last call, or if s is new. It reports
// whether it did.
func (c *taskCopy) fill(s *snapshot, isNew bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.changed && !isNew {
		return false
	}
	s.tasks, s.endpoints = slices.Collect(maps.Values(c.tasks)), slices.Collect(maps.Values(c.endpoints))
	c.changed = false
	return true
}
