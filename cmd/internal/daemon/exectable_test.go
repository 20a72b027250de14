package daemon

import (
	"strconv"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestExecTableIsBoundedAndKeepsWhatRuns(t *testing.T) {
	var table execTable
	now := time.Now()
	add := func(id string, at time.Time) error {
		_, err := table.add(&pb.ExecStart{Prepared: id}, "", at)
		return err
	}
	want := func(what string, err error, code codes.Code) {
		t.Helper()
		if status.Code(err) != code {
			t.Fatalf("%s: got %v, want %s", what, err, code)
		}
	}
	for i := range maxExecs {
		want("a free place", add(strconv.Itoa(i), now), codes.OK)
	}
	want("a full table", add("more", now), codes.ResourceExhausted)
	want("a start", table.markRunning("0"), codes.OK)
	want("a second start", table.markRunning("0"), codes.FailedPrecondition)
	table.markExited("0", &pb.ExecExit{})
	want("a start after the end", table.markRunning("0"), codes.FailedPrecondition)
	want("the place of one that has ended", add("more", now), codes.OK)
	want("the one that has made room", table.markRunning("0"), codes.NotFound)
	want("a start", table.markRunning("1"), codes.OK)
	want("a later one", add("late", now.Add(2*execIdleTimeout)), codes.OK)
	if len(table.byID) != 2 || table.byID["1"] == nil {
		t.Errorf("%d commands are left, but only the running one and the new one should be", len(table.byID))
	}
}
