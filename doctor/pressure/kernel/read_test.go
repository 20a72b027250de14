package kernel

import (
	"context"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/model"
)

// On a busy host, the time of a checkup may end while a symptom is being watched.
func TestAStrainIsReportedAfterTheDeadline(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	waiting, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	got := Read(ctx, os.Getpid(), model.Task{})
	if !slices.ContainsFunc(got, func(s pressure.Symptom) bool { return s.Kind == pressure.Unaccepted }) {
		t.Errorf("got %+v", got)
	}
}
