package tasklog

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/model"
)

func open(t *testing.T, dir string, told *string, held ...model.TaskID) *Log {
	l := Open(Config{
		Dir: dir, OldDir: dir + ".old", Logger: slog.New(slog.DiscardHandler),
		Held: func(id model.TaskID) bool { return slices.Contains(held, id) },
		Tell: func(e ...local.Event) { *told += fmt.Sprint(e[0].Action, ":", e[0].ID, " ") },
	})
	t.Cleanup(l.Flush)
	return l
}

func task(id string, state model.SandboxState) Record {
	r := Record{Sandbox: model.Sandbox{ID: model.TaskID(id), State: state, ServiceID: "web"}}
	if state != model.SandboxCreated {
		r.Started = time.Now()
	}
	if state == model.SandboxExited {
		r.Finished = time.Now()
	}
	return r
}

func TestEachEventIsToldOnceAcrossARestart(t *testing.T) {
	dir, told := t.TempDir(), ""
	l := open(t, dir, &told)
	short, long := task("short", model.SandboxExited), task("long", model.SandboxRunning)
	l.Observe(short)
	l.Observe(long)
	l.Observe(task("never", model.SandboxCreated))
	l.Retire("never")
	l.Flush()
	l = open(t, dir, &told, "long")
	l.Observe(short)
	l.Observe(long)
	if l.Forget("long") {
		t.Error("a running task was forgotten")
	}
	l.Retire("long")
	l.Forget("short")
	const want = "create:short start:short die:short create:long start:long create:never remove:never " +
		"die:long remove:short "
	l.Flush()
	all := open(t, dir, &told).All()
	if told != want || len(all) != 1 || all[0].Status.ExitCode != killed || all[0].ServiceID != "web" {
		t.Errorf("got %q and %v", told, all)
	}
}

func TestTheOldestRecordOfTheLargestServiceMakesRoom(t *testing.T) {
	l := open(t, t.TempDir(), new(string))
	other := task("other", model.SandboxExited)
	other.ServiceID = "db"
	l.Observe(other)
	l.Retire(other.ID)
	for i := range mostEnded {
		r := task(fmt.Sprint(i), model.SandboxExited)
		l.Observe(r)
		l.Retire(r.ID)
	}
	if _, kept := l.Get("0"); kept || len(l.All()) != mostEnded {
		t.Errorf("%d records, with the first: %t", len(l.All()), kept)
	}
}

func TestTaskOfAnEarlierBootHasEndedUntilItResumes(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir, new(string))
	l.Observe(task("a", model.SandboxRunning))
	l.Flush()
	l = open(t, dir, new(string))
	if r, _ := l.Get("a"); r.State != model.SandboxExited || !r.Retired {
		t.Errorf("after the boot: %+v", r)
	}
	l.Observe(task("a", model.SandboxRunning))
	if r, _ := l.Get("a"); r.State != model.SandboxRunning || r.Retired {
		t.Errorf("after its start: %+v", r)
	}
}
