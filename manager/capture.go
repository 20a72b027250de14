package manager

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/doctor/capture"
	"github.com/swarmnet/swarmnet/internal/util/spelling"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// minCaptureID is the shortest beginning of an id that names a target. A shorter word may be the name of a sandbox
// that only its node knows.
const minCaptureID = 6

func (s diagnosisServer) Capture(req *pb.CaptureRequest, stream pb.Diagnosis_CaptureServer) error {
	if err := s.m.Linearize(stream.Context()); err != nil {
		return err
	}
	scope, err := findCaptureScope(s.m.View(), ownerRef(s.m.View(), req.GetTarget()))
	if err != nil {
		return err
	}
	ask, done := s.m.askNodes()
	defer done()
	return capture.Run(stream.Context(), req, captureTarget{scope, s.m, ask}, stream.Send)
}

// captureScope is one task, or the tasks of a service whose names have a prefix.
type captureScope struct {
	task    model.TaskID
	service model.ServiceID
	prefix  string
}

func findCaptureScope(v *state.State, ref string) (captureScope, error) {
	if s, ok := v.ServiceByName(ref); ok {
		return captureScope{service: s.ID}, nil
	}
	t, noTask := v.FindTask(ref)
	s, noService := v.FindService(ref)
	switch byID := len(ref) >= minCaptureID; {
	case noTask == nil && !t.Standalone() && strings.Contains(ref, ".") &&
		!strings.Contains(ref, model.ShortID(t.ID)):
		return captureScope{service: t.Service, prefix: strings.TrimSuffix(t.Name(), string(t.ID))}, nil
	case noTask == nil && (byID || t.Name() == ref):
		return captureScope{task: t.ID}, nil
	case noService == nil && byID:
		return captureScope{service: s.ID}, nil
	case noTask != nil && noTask.Code != state.NotFound:
		return captureScope{}, controlapi.Rejection(state.Result{Err: noTask})
	}
	hint := cmp.Or(spelling.Hint(ref, serviceNames(v)),
		": a container without a network of the cluster is known only on its node")
	name, _, _ := strings.Cut(ref, ".")
	if _, ok := v.ServiceByName(name); ok {
		hint = ": see `swarmnet service ps " + name + "`"
	}
	return captureScope{}, status.Errorf(codes.NotFound, "there is no service, task or container %.100q%s", ref, hint)
}

// captureTarget implements capture.Target.
type captureTarget struct {
	captureScope
	m   *Manager
	ask askFunc
}

func (c captureTarget) Nodes() (map[model.NodeID]capture.Node, <-chan struct{}) {
	changed := c.m.Changed()
	v, nodes := c.m.View(), map[model.NodeID]capture.Node{}
	add := func(t model.Task) {
		n, placed := v.Node(t.Node)
		if !placed || t.Status.State.Terminal() || !strings.HasPrefix(t.Name(), c.prefix) {
			return
		}
		if _, has := nodes[n.ID]; !has {
			nodes[n.ID] = capture.Node{Name: n.Name(), Tasks: map[string]string{}}
		}
		nodes[n.ID].Tasks[string(t.ID)] = t.Name()
	}
	if t, ok := v.Task(c.task); ok && !t.Status.State.Terminal() {
		add(t)
	} else if _, ok := v.Service(c.service); ok {
		for t := range v.TasksByService(c.service) {
			add(t)
		}
	} else {
		return nil, changed
	}
	return nodes, changed
}

func (c captureTarget) Ask(ctx context.Context, id model.NodeID, q *pb.CaptureQuestion) (*pb.CaptureAnswer, error) {
	n, _ := c.m.View().Node(id)
	if n.Status.State != model.NodeReady {
		return nil, fmt.Errorf("it is %s", n.Status.State)
	}
	a, err := c.ask(ctx, n, &pb.Question{What: &pb.Question_Capture{Capture: q}})
	return a.GetCapture(), err
}
