package manager

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s *relayServer) Locate(ctx context.Context, req *pb.ObjectRef) (*pb.LocateResponse, error) {
	tasks, err := locate(s.m.View(), req.GetRef())
	if (err != nil || liveliness(tasks[0]) < serving) && s.m.Leaderless() == 0 && s.m.Linearize(ctx) == nil {
		tasks, err = locate(s.m.View(), req.GetRef()) // it may have started just now
	}
	out := &pb.LocateResponse{}
	for _, t := range tasks {
		name := t.SlotName()
		if n, _ := s.m.View().Node(t.Node); t.Slot == 0 {
			name = t.ServiceName + "." + n.Name()
		}
		out.Tasks = append(out.Tasks, &pb.LocatedTask{Id: string(t.ID), Name: name, Node: string(t.Node)})
	}
	return out, err
}

// These rank the tasks that a name may stand for.
const (
	unstarted = iota
	ended
	starting
	stopping
	serving
)

func liveliness(t model.Task) int {
	switch st := t.Status.State; {
	case t.Node == "" || st < model.TaskStarting && !t.Standalone():
		return unstarted
	case st.Terminal():
		return ended
	case st < model.TaskRunning:
		return starting
	case !t.Wanted():
		return stopping
	}
	return serving
}

// locate returns the liveliest tasks of a name: of each slot the newest.
func locate(v *state.State, ref string) (best []model.Task, _ error) {
	scope, err := findCaptureScope(v, ref)
	if err != nil {
		return nil, err
	}
	var all []model.Task
	if t, ok := v.Task(scope.task); ok {
		all = append(all, t)
	} else {
		all = slices.Collect(v.TasksByService(scope.service))
	}
	rank := ended
	for _, t := range all {
		if l := liveliness(t); l >= rank && strings.HasPrefix(t.Name(), scope.prefix) {
			if l > rank {
				best, rank = nil, l
			}
			last := len(best) - 1
			if last >= 0 && best[last].Slot == t.Slot && (t.Slot != 0 || best[last].Node == t.Node) {
				best = best[:last]
			}
			best = append(best, t)
		}
	}
	if best == nil {
		return nil, status.Errorf(codes.Aborted, "no task of %s has started: see `swarmnet service ps`", ref)
	}
	return best, nil
}
