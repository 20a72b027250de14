package ops

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// TaskSource selects the tasks of a service, those of a node, or all tasks.
type TaskSource struct {
	Service, Node string
	Label         string // KEY=VALUE; if it is set, only tasks with it are selected
	AnyOf         *pb.Selector
	States        []pb.TaskState // nil: all
	withoutSpecs  bool           // drop them from each page, to save memory
}

// Tasks returns the tasks that src selects.
func (c Client) Tasks(ctx context.Context, src TaskSource) ([]model.Task, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	list, err := listTasks(ctx, control, src)
	if err != nil {
		return nil, err
	}
	return ordered.Convert(list, wire.TaskFromProto)
}

// PollTasks is Tasks for a command that has stored changes. It outlasts an election.
func (c Client) PollTasks(ctx context.Context, src TaskSource) ([]model.Task, error) {
	return poll(ctx, c, c.Tasks, src)
}

// TaskDetail is a task as inspect shows it.
type TaskDetail struct {
	model.Task
	Endpoints []model.Endpoint
}

// Task returns the task with a name or the beginning of an id. SERVICE.SLOT is the newest task of that slot.
func (c Client) Task(ctx context.Context, ref string) (out TaskDetail, err error) {
	control, err := c.control(ctx)
	if err != nil {
		return out, err
	}
	req, named := &pb.ListTasksRequest{IdPrefixes: []string{ref}}, strings.Contains(ref, ".")
	if named {
		req = &pb.ListTasksRequest{NamePrefixes: []string{ref}}
	}
	_, err = allPages(func(token string) ([]struct{}, string, error) {
		if token == "" {
			out = TaskDetail{}
		}
		req.PageSize, req.PageToken = pageSize, token
		r, err := control.ListTasks(ctx, req)
		if err == nil {
			out, err = findTask(r, ref, out)
		}
		return nil, r.GetNextPageToken(), err
	})
	if err == nil && out.ID == "" {
		err = status.Errorf(codes.NotFound, "task %s does not exist", ref)
	}
	return out, err
}

// findTask returns the task that a reference means, from a page or else out, the result of the pages before.
func findTask(r *pb.ListTasksResponse, ref string, out TaskDetail) (TaskDetail, error) {
	for _, m := range r.GetTasks() {
		t, err := wire.TaskFromProto(m)
		switch {
		case err != nil:
			return out, err
		case refs.MeansID(ref, t.ID):
			if out.ID != "" {
				return out, fmt.Errorf("%s is the beginning of the ids of several tasks: give more of the id", ref)
			}
			out = TaskDetail{Task: t}
		case (t.Name() == ref || t.ShortName() == ref) && t.Meta.Created >= out.Meta.Created:
			out = TaskDetail{Task: t}
		}
	}
	for _, m := range r.GetEndpoints() {
		e, err := wire.EndpointFromProto(m)
		if err != nil {
			return out, err
		}
		if out.ID != "" && e.Task == out.ID {
			out.Endpoints = append(out.Endpoints, e)
		}
	}
	return out, nil
}
