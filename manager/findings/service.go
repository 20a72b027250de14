package findings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// checkedTasks returns the tasks of all checkups.
func (in Input) checkedTasks() map[model.TaskID]*pb.CheckedTask {
	out := map[model.TaskID]*pb.CheckedTask{}
	for node, c := range in.Round.Checkups {
		for _, checked := range c.GetTasks() {
			// A task that was still starting may have opened its ports since.
			t := in.Round.View.Shared().Task(model.TaskID(checked.GetId()))
			if t != nil && t.Node == node && t.Status.State == model.TaskRunning {
				out[t.ID] = checked
			}
		}
	}
	return out
}

// service returns the findings of a service. There is at least one, unless it is being removed.
func (in Input) service(s model.Service, checked map[model.TaskID]*pb.CheckedTask) []Finding {
	if s.Removing {
		return in.unkillable(s)
	}
	o, status := ServiceObject(s), orchestrator.StatusIn(in.View, s)
	if s.Spec.IsRun() && s.ID != in.named { // its result is for the user who has started it
		return append(in.unkillable(s), o.finding(doctor.OK, "tasks", "a run of "+s.Spec.Task.RunOf.Name, ""))
	}
	tasks := slices.Collect(in.View.Shared().TasksByService(s.ID))
	out := slices.Concat(in.unplaced(s, status), in.failing(s, tasks), in.serving(s, tasks, checked),
		rollout(s, status), in.misplaced(s, tasks), in.crowded(s, tasks),
		in.unreached(s, tasks, checked))
	out = append(out, in.misdirected(s, out)...)
	out = append(out, in.split(s)...)
	out = append(out, in.unkillable(s)...)
	// Healthy programs log errors, too, such as for a missing favicon.
	if s.ID != in.named && !slices.ContainsFunc(out, func(f Finding) bool { return f.Check != "output" }) {
		out = nil
	}
	remindOfStackFile(s, out)
	var hindered byCause // the fault itself is a finding of the node
	for _, p := range status.Problems {
		if p.Failed && p.Task == "" && p.Node != "" {
			hindered.add(p.NodeName, o.note("nodes", p.Reason, ""))
		}
	}
	out = append(out, hindered.all()...)
	if slices.ContainsFunc(out, func(f Finding) bool { return f.Verdict == doctor.Wrong }) {
		return out
	}
	found := fmt.Sprintf("%d of %d tasks run", status.Running, status.Desired)
	if s.Spec.Mode.IsJob() || status.Completed > status.Running {
		found = fmt.Sprintf("%d of %d tasks have completed", status.Completed, status.Desired)
	}
	if len(status.Problems) > 0 && status.Problems[0].Task != "" {
		found += ": " + status.Problems[0].Reason
	}
	missed, late := in.unexamined(tasks, checked)
	if late != nil {
		found += "; started too late to be examined: " + few(late)
	}
	if missed != nil {
		again := "see the findings of the nodes, or run " + command("swarmnet", "doctor", s.Spec.Name)
		return append(out, o.note("tasks", found+"; not examined: "+few(missed), again))
	}
	return append(out, o.finding(doctor.OK, "tasks", found, ""))
}

// unexamined names the running tasks that a round has missed, and those that have started since its beginning.
func (in Input) unexamined(tasks []*model.Task, checked map[model.TaskID]*pb.CheckedTask,
) (missed, late []string) {
	for _, t := range tasks {
		counted := t.Wanted() && t.Status.State == model.TaskRunning && !in.View.NodeDown(t.Node)
		if !counted || checked[t.ID] != nil || in.Round.View == nil {
			continue
		}
		if was := in.Round.View.Shared().Task(t.ID); was != nil && was.Status.State == model.TaskRunning {
			missed = append(missed, in.label(t))
		} else {
			late = append(late, in.label(t))
		}
	}
	return missed, late
}

// remindOfStackFile extends the fixes that the next deploy would revert.
func remindOfStackFile(s model.Service, found []Finding) {
	if s.Spec.Labels[dnsnames.LabelStack] == "" {
		return
	}
	for i, f := range found {
		changesSettings := strings.Contains(f.Cure, "service update") && !strings.Contains(f.Cure, "update --force")
		if changesSettings {
			found[i].Cure += "; change the stack file too"
		}
	}
}

func rollout(s model.Service, status model.ServiceStatus) []Finding {
	if status.Converged { // all slots have recovered since a pause
		return nil
	}
	o, again := ServiceObject(s), "correct the service with `swarmnet service update`"
	switch s.Update.State {
	case model.UpdatePaused:
		back := command("swarmnet", "service", "rollback", s.Spec.Name)
		return []Finding{o.wrong("update", s.Update.Message, back+", or "+again)}
	case model.UpdateRollbackPaused:
		if s.Update.Cause.Code == state.CauseRestored {
			return []Finding{o.wrong("update", "it cannot roll back to the image in the restored backup, so its newer "+
				"tasks keep running", "deploy it again, as with `swarmnet stack deploy --build`")}
		}
		return []Finding{o.wrong("update", s.Update.Message, again)}
	case model.UpdateRollingBack:
		return []Finding{o.note("update", s.Update.Message, "")}
	}
	return nil
}

// byCause joins the tasks or nodes that have the same finding.
type byCause struct {
	findings []Finding
	tasks    [][]string
}

// mostCauses limits the findings of one kind for a service, because errors may differ from task to task.
const mostCauses = 5

func (b *byCause) add(task string, f Finding) {
	i := slices.IndexFunc(b.findings, func(g Finding) bool { return g.Found == f.Found && g.Verdict == f.Verdict })
	if i >= 0 {
		b.tasks[i] = append(b.tasks[i], task)
		return
	}
	alike := 0
	for _, g := range b.findings {
		if g.Verdict == f.Verdict {
			alike++
		}
	}
	if alike < mostCauses {
		b.findings, b.tasks = append(b.findings, f), append(b.tasks, []string{task})
	}
}

func (b *byCause) all() []Finding {
	for i := range b.findings {
		b.findings[i].Found = few(b.tasks[i]) + ": " + b.findings[i].Found
	}
	return b.findings
}

// label names a task and its node.
func (in Input) label(t *model.Task) string {
	name := t.ServiceName
	if t.Slot != 0 {
		name = t.SlotName()
	}
	if t.Node == "" {
		return name
	}
	return name + " on " + in.names(t.Node)
}
