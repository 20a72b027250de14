package local

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// TestLifecycleEvents checks the events in the life of a sandbox and a network.
func TestLifecycleEvents(t *testing.T) {
	e := env()
	s := New(e).ClearTouched()
	var told []string
	take := func(next State, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		for _, ev := range Events(s, next) {
			told = append(told, strings.TrimSpace(fmt.Sprintf("%s %s %s by %s %s", ev.Kind, ev.Action, ev.Name, ev.Actor, ev.Detail)))
		}
		s = next.ClearTouched()
	}
	net, _, err := s.CreateNetwork("n1", model.NetworkSpec{Name: "net"}, e)
	take(net, err)
	spec := model.SandboxSpec{Name: "db", Task: model.TaskSpec{Command: []string{"x"}, Restart: model.RestartPolicy{Condition: model.RestartOnFailure}}}
	made, _, err := s.CreateSandbox("s1", spec, e)
	take(made, err)
	started, _, err := s.Start("db", e)
	take(started, err)
	running := model.TaskStatus{State: model.TaskRunning, At: e.Now}
	take(s.Report("s1", 1, running, e.Now), nil)
	on, _, err := s.Connect("db", model.NetworkAttachment{Network: "n1"}, e)
	take(on, err)
	renamed, _, err := s.Rename("db", "data", e)
	take(renamed, err)
	take(s.Report("s1", 1, model.TaskStatus{State: model.TaskFailed, ExitCode: 3, At: e.Now}, e.Now), nil)
	take(s.Report("s1", 2, running, e.Now), nil)
	off, _, err := s.Disconnect("data", "n1", e)
	take(off, err)
	again, _, err := s.Restart("data", "", -1, e)
	take(again, err)
	take(s.Report("s1", 2, model.TaskStatus{State: model.TaskShutdown, ExitCode: 143, At: e.Now}, e.Now), nil)
	take(s.Report("s1", 3, running, e.Now), nil)
	stopped, _, err := s.Stop("data", "", -1)
	take(stopped, err)
	take(s.Report("s1", 3, model.TaskStatus{State: model.TaskShutdown, At: e.Now}, e.Now), nil)
	removing, _, err := s.RemoveSandbox("data", false)
	take(removing, err)
	take(s.Gone("s1"), nil)
	gone, err := s.RemoveNetwork("net")
	take(gone, err)
	const want = `network create net by local bridge
sandbox create db by local
sandbox start db by node
sandbox connect db by local network n1
sandbox rename data by local from db
sandbox die data by node exit status 3, to be started again
sandbox start data by node
sandbox disconnect data by local network n1
sandbox stop data by local
sandbox die data by node exit status 143, to be started again
sandbox start data by node
sandbox stop data by local
sandbox die data by node exit status 0
sandbox remove data by local
network remove net by local bridge`
	if got := strings.Join(told, "\n"); got != want {
		t.Errorf("told\n%s\nwant\n%s", got, want)
	}
}

// The end of a process leads to different states of its sandbox, depending on the last request.
func TestStateAfterTheProcessEnded(t *testing.T) {
	e := env()
	always := model.RestartPolicy{Condition: model.RestartAny}
	for _, c := range []struct {
		what   string
		spec   model.SandboxSpec
		before func(State) (State, Sandbox, error)
		want   string
	}{
		{"a signal that is not an end", model.SandboxSpec{Task: model.TaskSpec{Restart: always}}, func(s State) (State, Sandbox, error) { return s.Kill("db", false) }, "restarting run 2"},
		{"killed", model.SandboxSpec{Task: model.TaskSpec{Restart: always}}, func(s State) (State, Sandbox, error) { return s.Kill("db", true) }, "exited run 1"},
		{"restarted, and never to be again by itself", model.SandboxSpec{Task: model.TaskSpec{Restart: model.RestartPolicy{Condition: model.RestartNone}}},
			func(s State) (State, Sandbox, error) { return s.Restart("db", "", -1, e) }, "restarting run 2"},
		{"restarted, then stopped", model.SandboxSpec{Task: model.TaskSpec{Restart: always}}, func(s State) (State, Sandbox, error) {
			s, sb, err := s.Restart("db", "", -1, e)
			if err != nil {
				return s, sb, err
			}
			return s.Stop("db", "", -1)
		}, "exited run 1"},
		{"--rm", model.SandboxSpec{AutoRemove: true, Task: model.TaskSpec{Restart: model.RestartPolicy{Condition: model.RestartNone}}}, nil, "exited run 1 removing"},
		{"--rm, restarted", model.SandboxSpec{AutoRemove: true, Task: model.TaskSpec{Restart: model.RestartPolicy{Condition: model.RestartNone}}},
			func(s State) (State, Sandbox, error) { return s.Restart("db", "", -1, e) }, "restarting run 2"},
		{"stopped, always: started with the daemon", model.SandboxSpec{StartWithDaemon: true, Task: model.TaskSpec{Restart: always}}, func(s State) (State, Sandbox, error) { return s.Stop("db", "", -1) }, "created run 2"},
		{"stopped, unless-stopped", model.SandboxSpec{Task: model.TaskSpec{Restart: always}}, func(s State) (State, Sandbox, error) { return s.Stop("db", "", -1) }, "exited run 1"},
	} {
		c.spec.Name, c.spec.Task.Command = "db", []string{"x"}
		s, _, err := New(e).CreateSandbox("s1", c.spec, e)
		if err == nil {
			s, _, err = s.Start("db", e)
		}
		s = s.Report("s1", 1, model.TaskStatus{State: model.TaskRunning, At: e.Now}, e.Now)
		if err == nil && c.before != nil {
			s, _, err = c.before(s)
		}
		if err != nil {
			t.Fatal(c.what, err)
		}
		s = s.Report("s1", 1, model.TaskStatus{State: model.TaskFailed, ExitCode: 137, At: e.Now.Add(time.Second)}, e.Now.Add(time.Second))
		s, errs := s.StartWithDaemon(e)
		sb := s.Sandboxes["s1"]
		got := fmt.Sprintf("%s run %d", sb.State, sb.Run)
		if sb.Removing {
			got += " removing"
		}
		if got != c.want || len(errs) > 0 {
			t.Errorf("%s: %s, want %s; %v", c.what, got, c.want, errs)
		}
	}
}
