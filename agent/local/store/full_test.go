package store

import (
	"log/slog"
	"syscall"
	"testing"

	"github.com/swarmnet/swarmnet/agent/local"
)

// fillable is a disk that replaces nothing while it is full.
type fillable struct {
	disk
	full bool
}

func (d *fillable) replace(folder, id string, b []byte, sync bool) error {
	if d.full {
		return syscall.ENOSPC
	}
	return d.disk.replace(folder, id, b, sync)
}

func TestOwnStepsWaitForSpaceAndRequestsFail(t *testing.T) {
	dir := t.TempDir()
	d := &fillable{files{dir}, true}
	s, err := open(d, local.Env{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	create(t, s, "one")
	_, err = s.StepFrom("uid=0", func(st local.State) (next local.State, err error) {
		next, _, err = st.RemoveSandbox("one", true)
		return next, err
	})
	if err == nil || s.Read().Sandboxes["one"].Removing {
		t.Errorf("a request on a full disk: %v", err)
	}

	woken := make(chan struct{}, 1)
	defer s.Watch(woken)()
	for _, d.full = range []bool{true, false} {
		if _, err := s.Step(func(st local.State) (local.State, error) { return st, nil }); err != nil {
			t.Fatal(err)
		}
	}
	if len(woken) > 0 {
		t.Error("an attempt to write wakes the watchers, whose steps would be further attempts")
	}
	if got := openDir(t, dir).Read(); !same(got, s.Read()) || len(got.Sandboxes) != 1 {
		t.Errorf("the disk has %+v", got)
	}
}
