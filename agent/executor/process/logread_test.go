package process

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// gatheringShim returns the log and the executor of a running task with the id "t". Its shim gathers lines for an hour.
func gatheringShim(t *testing.T) (*logWriter, *Executor) {
	t.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	var ends [2]*net.UnixConn
	for i, fd := range fds {
		if ends[i], err = unixConn(os.NewFile(uintptr(fd), "control")); err != nil {
			t.Fatal(err)
		}
	}
	h := newHolding("t", t.TempDir(), ends[0])
	h.rec.Phase = executor.Running
	s := newShim(t.Context(), order{})
	s.log = openWriter(t, h.dir, logSpec{})
	s.log.toFiles.gatherTime = time.Hour
	var serving sync.WaitGroup
	serving.Go(func() { s.serve(ends[1]) })
	serving.Go(func() { h.follow(func() {}) })
	t.Cleanup(func() {
		ends[0].Close()
		serving.Wait()
	})
	return s.log, &Executor{held: map[model.TaskID]*holding{"t": h}}
}

func TestLogShowsLinesThatTheShimStillGathers(t *testing.T) {
	w, e := gatheringShim(t)
	want := ""
	for n := range 3 {
		w.write("stdout", fmt.Appendln(nil, n))
		want += fmt.Sprintln(n)
		testwait.Until(t, "the log has "+want, func() bool { got, _ := output(t, e, "t", 0); return got == want })
	}
}

func TestLogFollowerGetsLinesThatTheShimStillGathers(t *testing.T) {
	w, e := gatheringShim(t)
	lines := make(chan string, 5)
	ctx, cancel := context.WithCancel(t.Context())
	var following sync.WaitGroup
	defer following.Wait()
	defer cancel()
	following.Go(func() {
		err := e.Logs(ctx, "t", executor.LogQuery{Follow: true}, func(l executor.Line) error {
			lines <- string(l.Data)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
	for n := range cap(lines) {
		w.write("stdout", fmt.Appendln(nil, n))
		testwait.Until(t, fmt.Sprint("the follower has line ", n), func() bool { return len(lines) > n })
	}
}
