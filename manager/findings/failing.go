package findings

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/redact"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/model"
)

// A task that runs after two failures is in a crash loop until it has lived twice as long as they, within these bounds.
const leastProof, mostProof = 5 * time.Second, 10 * time.Minute

// failing reports the places of a service whose tasks end or cannot start. A place is a slot, or a node of a global
// service.
func (in Input) failing(s model.Service, tasks []*model.Task) []Finding {
	type place struct {
		slot uint32
		node model.NodeID
	}
	var causes byCause
	var stopped []string // by their health check
	earlier := map[place][]*model.Task{}
	for _, t := range tasks { // within a place, the newest is last
		p := place{slot: t.Slot}
		if t.Slot == 0 {
			p.node = t.Node
		}
		if t.Desired > model.DesireRunning || t.Standalone() || in.View.NodeDown(t.Node) {
			earlier[p] = append(earlier[p], t)
		} else if failed := in.lastFailure(s, t, earlier[p]); failed != nil {
			causes.add(in.label(failed), in.whyFailed(s, failed))
			if stoppedByCheck(s, t, earlier[p]) {
				stopped = append(stopped, in.label(failed))
			}
		} else if in.stuck(t) {
			f := ServiceObject(s).wrong("start", fmt.Sprintf("it is still %s after %s: %s", t.Status.State, stuckAfter,
				cmp.Or(t.Status.Err, t.Status.Message)), "fix that error, or retry with "+update(s, "--force"))
			f.Task = t.ID
			causes.add(in.label(t), f)
		}
	}
	return append(causes.all(), stoppedMembers(s, stopped)...)
}

// unkillable reports the tasks with data that cannot end.
func (in Input) unkillable(s model.Service) []Finding {
	var causes byCause
	for t := range in.View.Shared().TasksByService(s.ID) {
		if t.Status.Unkillable() && !in.View.NodeDown(t.Node) {
			found := t.Status.Err + "; its slot waits, because the process may still write to its data"
			causes.add(in.label(t), ServiceObject(s).wrong("stop", found, in.fix(s, t, t.Status.Cause)))
		}
	}
	return causes.all()
}

// stuckAfter is the time without progress after which a task that should start is a fault.
const stuckAfter = 5 * time.Minute

func (in Input) stuck(t *model.Task) bool {
	if t.Status.Why().Code == model.CauseSecondWriter {
		return false // see awaitsWriter
	}
	allowed := stuckAfter
	if t.Spec.Health != nil {
		allowed += t.Spec.Health.StartPeriod
	}
	starts := t.Status.State >= model.TaskAssigned && t.Status.State < model.TaskRunning
	return starts && t.Desired == model.DesireRunning && in.Now.Sub(t.Meta.UpdatedAt) > allowed
}

// lastFailure returns the task whose failure still holds for the current task of a place, or nil.
func (in Input) lastFailure(s model.Service, current *model.Task, earlier []*model.Task) *model.Task {
	state := current.Status.State
	if hasFailed(s, current) || current.Status.Ailing() {
		return current
	}
	row := lastFailures(s, current, earlier)
	switch {
	case row == nil || state.Terminal():
		return nil
	case state < model.TaskRunning:
		return row[0]
	case len(row) < 2 || row[0].Status.State == model.TaskRejected:
		return nil
	}
	lived := max(age(row[0], row[0].Meta.UpdatedAt), age(row[1], row[1].Meta.UpdatedAt))
	if lived < mostProof && age(current, in.Now) < min(max(2*lived, leastProof), mostProof) {
		return row[0]
	}
	return nil
}

// lastFailures returns the tasks that have failed in a row before the current one, newest first.
func lastFailures(s model.Service, current *model.Task, earlier []*model.Task) (row []*model.Task) {
	for _, t := range slices.Backward(earlier) {
		withHost := t.Status.Why().Code == model.CauseNodeRestarted
		if !hasFailed(s, t) || withHost || !reflect.DeepEqual(t.Spec, current.Spec) {
			break
		}
		row = append(row, t)
	}
	return row
}

// age returns the time since a task was due to start, by the managers' clocks.
func age(t *model.Task, at time.Time) time.Duration {
	return min(at.Sub(t.Meta.CreatedAt), at.Sub(t.NotBefore))
}

// hasFailed reports whether a task has ended against the user's wish.
func hasFailed(s model.Service, t *model.Task) bool {
	if t.Status.State == model.TaskComplete {
		// A worker with a health check may exit now and then to free its memory. That fails an update, but is no fault.
		recycles := len(s.Ports) == 0 && release.HasWorked(t)
		return !release.Succeeded(&s, t) && !recycles
	}
	return t.Status.State == model.TaskFailed || t.Status.State == model.TaskRejected
}

// whyFailed names the setting at fault.
func (in Input) whyFailed(s model.Service, t *model.Task) Finding {
	o, err, why := ServiceObject(s), t.Status.Err, t.Status.Why()
	fix := in.fix(s, t, why)
	if t.Status.State == model.TaskRejected {
		const otherwise = "fix that error on the node, or change the setting with `swarmnet service update`"
		return o.wrong("start", err, cmp.Or(fix, otherwise))
	}
	logs := command("swarmnet", "service", "logs", s.Spec.Name)
	f := o.wrong("crash", "the program exited: "+err, "read its output with "+logs)
	switch limit := t.Spec.Resources.Limits.MemoryBytes >> 20; {
	case t.Status.State == model.TaskComplete:
		f.Found = "restart loop: the program keeps exiting with status 0"
		if t.Spec.Restart.Condition == model.RestartOnFailure {
			f.Found = "the program exits with status 0 right after its start, so nothing serves its published ports"
		}
		runOnce := model.RestartOnFailure
		if len(s.Ports) > 0 { // with on-failure, it would still count as a server
			runOnce = model.RestartNone
		}
		f.Cure = "keep it in the foreground; if it should run only once, " +
			update(s, "--restart-condition", runOnce.String())
	case why.Code == model.CauseNotExecutable:
		f = o.wrong("crash", "its command cannot be run: "+err, fix)
	case why.Code == model.CauseNodeRestarted:
		f.Found, f.Cure = "it stopped when its host restarted", fix
	case why.Code == model.CauseOutOfMemory && limit > 0:
		f = o.wrong("memory", fmt.Sprintf("out of memory at --limit-memory %dm", limit), fix)
	case why.Code == model.CauseOutOfMemory:
		f = o.wrong("memory", "its node is out of memory", fix)
	case why.Code == model.CauseUnhealthy:
		check, _ := healthCheck(t.Spec.Health)
		f = o.wrong("health", check+" fails: "+why.Subject, fix)
	case t.Desired <= model.DesireRunning && (s.Spec.Mode.IsJob() || t.Spec.Restart.MaxAttempts > 0 ||
		t.Spec.Restart.Condition == model.RestartNone):
		f.Cure += "; then " + update(s, "--force") + " starts it again"
	}
	f.Task = t.ID
	return f
}

// healthCheck names a check, and returns the flags that replace it. It leaves out a command or a query, which may
// have secrets.
func healthCheck(h *model.HealthCheck) (name string, flags []string) {
	switch {
	case h != nil && h.HTTPPath != "":
		name = fmt.Sprintf("--health-http %d%s", h.TCPPort, redact.Query(h.HTTPPath))
		return name, []string{"--health-http", "PORT/PATH"}
	case h != nil && h.TCPPort != 0:
		return fmt.Sprint("--health-tcp ", h.TCPPort), []string{"--health-tcp", "PORT"}
	case h != nil && len(h.Command) > 0:
		return "--health-cmd", []string{"--health-cmd", "COMMAND"}
	}
	return "the health check of its image", []string{"--health-cmd", "COMMAND"}
}
