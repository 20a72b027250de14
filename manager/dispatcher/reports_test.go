package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// shaky commits a few commands of a proposal and then fails.
type shaky struct {
	Backend
	got []string
}

func (*shaky) View() *state.State { return state.New() }

func (b *shaky) ProposeReports(_ context.Context, _ string, _ state.Session, cmds ...state.Command) ([]state.Result, error) {
	n := min(len(cmds), 3)
	for _, c := range cmds[:n] {
		b.got = append(b.got, string(c.(state.UpdateTaskStatus).Task))
	}
	return make([]state.Result, n), errors.New("the leader is gone")
}

// TestReportsGoOnWhereTheyStopped shows that each report is committed once and in order, although no proposal
// succeeds completely.
func TestReportsGoOnWhereTheyStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &shaky{}
		r := newReportQueue(b, "n1", "m1", 1)
		m, want := &pb.TaskStatuses{}, []string{}
		for i := range 10 {
			want = append(want, fmt.Sprint("t", i))
			m.Updates = append(m.Updates, &pb.TaskStatusUpdate{Task: want[i], Status: &pb.TaskStatus{State: pb.TaskState_TASK_STATE_RUNNING}})
		}
		if err := r.addTaskStatuses(m); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- r.run(ctx) }()
		if n := <-r.committedCount; n != 1 {
			t.Fatalf("%d messages are committed", n)
		}
		cancel()
		<-ended
		if !slices.Equal(b.got, want) {
			t.Fatalf("committed %v", b.got)
		}
	})
}

// slow lets every second proposal time out. It records from what the id of each proposal's entry is derived.
type slow struct {
	Backend
	seeds []string
}

func (*slow) View() *state.State { return state.New() }

func (b *slow) ProposeReports(ctx context.Context, _ string, _ state.Session, cmds ...state.Command) ([]state.Result, error) {
	if b.seeds = append(b.seeds, repeats.Seed(ctx)); len(b.seeds)%2 == 1 {
		return nil, context.DeadlineExceeded
	}
	return make([]state.Result, len(cmds)), nil
}

func TestAttemptsOfAReportAreOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &slow{}
		r := newReportQueue(b, "n1", "m1", 1)
		go r.run(t.Context()) //nolint:errcheck // it ends with the test
		running := &pb.TaskStatusUpdate{Task: "t", Status: &pb.TaskStatus{State: pb.TaskState_TASK_STATE_RUNNING}}
		for range 2 {
			if err := r.addTaskStatuses(&pb.TaskStatuses{Updates: []*pb.TaskStatusUpdate{running}}); err != nil {
				t.Fatal(err)
			}
			<-r.committedCount
		}
		if s := b.seeds; len(s) != 4 || s[0] != s[1] || s[1] == s[2] || s[2] != s[3] {
			t.Fatalf("two reports with two attempts each were the requests %q", s)
		}
	})
}

func TestClip(t *testing.T) {
	if s := truncate("short"); s != "short" {
		t.Fatal(s)
	}
	if s := truncate("a" + strings.Repeat("ü", maxText)); len(s) > maxText+len(" …") || !strings.HasSuffix(s, "ü …") {
		t.Fatalf("%d octets, ending with %q", len(s), s[len(s)-8:])
	}
}
