package ops

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
	"google.golang.org/protobuf/proto"
)

func TestWaitWithoutAnAnswerSaysThatTheChangeIsStored(t *testing.T) {
	const stored = "; the change is stored, and `swarmnet service ps web` shows its progress"
	changed := Change{Service: wire.ServiceToProto(model.Service{Spec: model.ServiceSpec{Name: "web"}})}
	for code, want := range map[codes.Code]string{
		codes.Unavailable:      "cause" + stored,
		codes.DeadlineExceeded: "no answer in time: cause" + stored,
		codes.NotFound:         "cause",
	} {
		c := Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) {
			return nil, status.Error(code, "cause")
		}}
		synctest.Test(t, func(t *testing.T) {
			err := c.WaitForService(t.Context(), changed, Waiting{})
			if status.Code(err) != code || Message(err) != want {
				t.Errorf("got %v, want %s with %q", err, code, want)
			}
		})
	}
}

// The problems of nodes are shown once for each reason, with the names of the nodes.
func TestNodeProblems(t *testing.T) {
	s := model.Service{SpecVersion: 1, Allocated: 1}
	c := convergence{s, model.ServiceStatus{Running: 1, Updated: 1, Desired: 1, Nodes: 4, Answering: 1}}
	c.Status.Problems = []model.ServiceProblem{
		{Reason: "its ports are not applied: refused", Failed: true, Node: "a", NodeName: "n1"},
		{Reason: "the node has not applied the service yet", Node: "b", NodeName: "n2"},
		{Reason: "its ports are not applied: refused", Failed: true, Node: "c", NodeName: "n3"},
	}
	got, want := c.nodeProblems(true), []string{"on n1, n3 its ports are not applied: refused"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	got, want = c.nodeProblems(false), []string{"on n2 the node has not applied the service yet"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if got, want := c.String(), "1 of 1 tasks running, answering on 1 of 4 nodes"; got != want || !c.awaitsNodes() {
		t.Errorf("%q, want %q", got, want)
	}
}

// Without a terminal, progress is printed when more tasks run, and each error once. Tasks that keep failing end the
// wait.
func TestPatience(t *testing.T) {
	p := newPatience()
	start := time.Unix(1000, 0)
	var told []string
	progress := func(running uint32, monitor time.Duration, problems ...model.ServiceProblem) convergence {
		s := model.Service{Spec: model.ServiceSpec{Update: model.UpdateConfig{Monitor: monitor}}}
		return convergence{s, model.ServiceStatus{Running: running, Updated: running, Desired: 2,
			Problems: problems}}
	}
	failed := func(why string) model.ServiceProblem {
		return model.ServiceProblem{Task: "t", Failed: true, Reason: why, TaskState: model.TaskFailed}
	}
	for _, c := range []struct {
		after  time.Duration
		c      convergence
		enough bool
	}{
		{0, progress(0, 0), false},
		{time.Second, progress(1, 0), false},
		{2 * time.Second, progress(0, 0, failed("exit status 1")), false},
		{3 * time.Second, progress(1, 0, failed("exit status 1")), false},
		{29 * time.Second, progress(0, 0, failed("exit status 2")), false},
		{32 * time.Second, progress(0, 0, model.ServiceProblem{Task: "t", Failed: true, Reason: "no suitable node",
			TaskState: model.TaskPending}), false}, // may succeed later
		{32 * time.Second, progress(0, time.Minute, failed("exit status 1")), false},
		{32 * time.Second, progress(0, 0, failed("exit status 1")), true},
	} {
		told = append(told, p.step(c.c, start.Add(c.after))...)
		if enough := p.exhausted(c.c, start.Add(c.after)); enough != c.enough {
			t.Errorf("after %v: %v, want %v", c.after, enough, c.enough)
		}
	}
	const want = "0 of 2 tasks running|1 of 2 tasks running|0 of 2 tasks running: exit status 1|" +
		"0 of 2 tasks running: exit status 2|0 of 2 tasks running: no suitable node"
	if got := strings.Join(told, "|"); got != want {
		t.Errorf("told %s, want %s", got, want)
	}
}

// slowRollout is a manager whose service gets one of its two tasks every ten seconds.
type slowRollout struct {
	grpc.ClientConnInterface
	began       time.Time
	ignoresSeen bool // as at feature level 11
	calls       int
}

func (m *slowRollout) service() *pb.Service {
	s := wire.ServiceToProto(model.Service{Spec: model.DefaultServiceSpec()})
	n := min(uint32(time.Since(m.began)/(10*time.Second)), 2)
	s.Status = &pb.ServiceStatus{Desired: 2, Running: n, Updated: n, Converged: n == 2}
	return s
}

func (m *slowRollout) Invoke(_ context.Context, _ string, in, out any, _ ...grpc.CallOption) error {
	m.calls++
	switch req := in.(type) {
	case *pb.ListTasksRequest:
		task := model.Task{Desired: model.DesireRunning, Status: model.TaskStatus{State: model.TaskRunning}}
		for _, task.ID = range []model.TaskID{"a", "b"} {
			out := out.(*pb.ListTasksResponse)
			out.Tasks = append(out.Tasks, wire.TaskToProto(task))
		}
	case *pb.WaitServiceRequest:
		hasNews := func() bool { return !proto.Equal(m.service().GetStatus(), req.GetSeen()) }
		if m.ignoresSeen || req.GetSeen() == nil {
			hasNews = func() bool { return m.service().GetStatus().GetConverged() }
		}
		for end := time.Now().Add(req.GetTimeout().AsDuration()); !hasNews() && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		proto.Merge(out.(*pb.Service), m.service())
	}
	return nil
}

// A wait of 25 s shows each step with few calls, also during a rolling upgrade.
func TestWaitShowsProgressWithoutPolling(t *testing.T) {
	for ignoresSeen, mostCalls := range map[bool]int{false: 32, true: 48} {
		synctest.Test(t, func(t *testing.T) {
			m := &slowRollout{began: time.Now(), ignoresSeen: ignoresSeen}
			c := Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return m, nil }}
			var lines []string
			show := func(line string) { lines = append(lines, line) }
			w := Waiting{Verify: 5 * time.Second, Show: show, End: show, Note: show}
			err := c.WaitForService(t.Context(), Change{Service: m.service()}, w)
			const want = "0 of 2 tasks running|1 of 2 tasks running|2 of 2 tasks running, answering on 0 of 0 nodes|" +
				"checking for 5s that the new tasks keep running|service converged"
			if got := strings.Join(lines, "|"); err != nil || got != want || m.calls > mostCalls {
				t.Errorf("ignoresSeen %t: %d calls show %s: %v", ignoresSeen, m.calls, got, err)
			}
		})
	}
}
