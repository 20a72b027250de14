package conditions

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/model"
)

type host struct {
	usage   diskspace.Usage
	runtime error
	probes  int
	hung    string
}

func (h *host) Dirs(context.Context) []Dir   { return []Dir{{"/data", "images"}} }
func (h *host) Usage(string) diskspace.Usage { return h.usage }
func (h *host) Answers(path string) bool     { return path != h.hung }

func (h *host) CheckRuntime(context.Context) error {
	h.probes++
	return h.runtime
}

func TestConditionsComeAndGo(t *testing.T) {
	var w Watch
	var h host
	now := time.Now()
	expect := func(after time.Duration, want string) {
		t.Helper()
		now = now.Add(after)
		w.Look(t.Context(), &h, now)
		if got := fmt.Sprint(w.Found()); got != "["+want+"]" {
			t.Errorf("the conditions are %s, want %q", got, want)
		}
	}
	const little = "disk: little space for images in /data"
	for _, step := range []struct {
		usage diskspace.Usage
		want  string
	}{
		{diskspace.Usage{Size: 1000, Free: 110}, ""},
		{diskspace.Usage{Size: 1000, Free: 90}, little},
		{diskspace.Usage{Size: 1000, Free: 110}, little},
		{diskspace.Usage{Size: 1 << 40, Free: 3 << 30}, ""},
		{diskspace.Usage{Inodes: 1000, FreeInodes: 40}, "disk: few inodes for images in /data"},
		{diskspace.Usage{}, ""},
	} {
		h.usage = step.usage
		expect(time.Minute, step.want)
	}

	w.Suspect(model.CauseRuntime.Of(""), "", now)
	expect(time.Minute, "")
	h.runtime = errors.New("no runc")
	w.Suspect(model.CauseRuntime.Of(""), "", now)
	expect(time.Minute, "runtime: containers cannot start: no runc")
	h.runtime = nil
	expect(time.Minute, "")
	expect(time.Minute, "")
	if h.probes != 3 {
		t.Errorf("the runtime was probed %d times, also without a suspicion", h.probes)
	}

	h.hung = "/nfs"
	w.Suspect(model.CauseStuck.Of(""), "somewhere", now)
	w.Suspect(model.CauseStuck.Of("/nfs"), "at /nfs", now)
	expect(time.Minute, "starts: a start has hung: somewhere")
	expect(time.Hour, "starts: a start has hung: at /nfs")
	h.hung = "/other"
	expect(0, "")
}
