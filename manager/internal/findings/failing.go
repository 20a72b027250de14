package findings

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
)

// A task that runs after two failures is in a crash loop until it has lived twice as long as they, within these bounds.
const leastProof, mostProof = 5 * time.Second, 10 * time.Minute

// failing reports the places of a service whose tasks end or cannot start. A place is a slot, or a node of a global
// service.
func (in Input) failing(s swarmnet.Service, tasks []*swarmnet.Task) []Finding {
	type place struct {
		slot uint32
		node swarmnet.NodeID
	}
	var causes byCause
	earlier := map[place][]*swarmnet.Task{}
	for _, t := range tasks { // within a place, the newest is last
		p := place{slot: t.Slot}
		if t.Slot == 0 {
			p.node = t.Node
		}
		if t.Desired > swarmnet.DesireRunning || t.Standalone() || in.View.NodeDown(t.Node) {
			earlier[p] = append(earlier[p], t)
		} else if failed := in.lastFailure(s, t, earlier[p]); failed != nil {
			causes.add(in.label(failed), in.whyFailed(s, failed))
		}
	}
	return causes.all()
}

// lastFailure returns the task whose failure still holds for the current task of a place, or nil.
func (in Input) lastFailure(s swarmnet.Service, current *swarmnet.Task, earlier []*swarmnet.Task) *swarmnet.Task {
	state := current.Status.State
	if hasFailed(s, current) {
		return current
	}
	var row []*swarmnet.Task // the last failures without a break, newest first
	for _, t := range slices.Backward(earlier) {
		if !hasFailed(s, t) || t.Status.Err == swarmnet.NodeRestarted || !reflect.DeepEqual(t.Spec, current.Spec) {
			break
		}
		row = append(row, t)
	}
	switch {
	case row == nil || state.Terminal():
		return nil
	case state < swarmnet.TaskRunning:
		return row[0]
	case len(row) < 2 || row[0].Status.State == swarmnet.TaskRejected:
		return nil
	}
	lived := max(age(row[0], row[0].Meta.UpdatedAt), age(row[1], row[1].Meta.UpdatedAt))
	if lived < mostProof && age(current, in.Now) < min(max(2*lived, leastProof), mostProof) {
		return row[0]
	}
	return nil
}

// age returns the time since a task was due to start, by the managers' clocks.
func age(t *swarmnet.Task, at time.Time) time.Duration {
	return min(at.Sub(t.Meta.CreatedAt), at.Sub(t.NotBefore))
}

// hasFailed reports whether a task has ended against the user's wish. A long restart delay serves as a timer.
func hasFailed(s swarmnet.Service, t *swarmnet.Task) bool {
	if restart := t.Spec.Restart; t.Status.State == swarmnet.TaskComplete {
		return !s.Spec.Mode.IsJob() && restart.Condition == swarmnet.RestartAny && restart.Delay < 30*time.Second
	}
	return t.Status.State == swarmnet.TaskFailed || t.Status.State == swarmnet.TaskRejected
}

// whyFailed names the setting at fault. It reads the errors of the executors; e2e/faults_test.go keeps them in step.
func (in Input) whyFailed(s swarmnet.Service, t *swarmnet.Task) Finding {
	o, err := ServiceObject(s), t.Status.Err
	if t.Status.State == swarmnet.TaskRejected {
		return o.wrong("start", err, in.cureForStart(s, t))
	}
	logs := command("swarmnet", "service", "logs", s.Spec.Name)
	f := o.wrong("crash", "the program ends: "+err, "give the program what its output asks for: see "+logs)
	switch limit := t.Spec.Resources.Limits.MemoryBytes >> 20; {
	case t.Status.State == swarmnet.TaskComplete:
		f.Found = "the program ends with exit status 0, and is started again and again"
		f.Cure = "keep it in the foreground; if it is to run once, " + update(s, "--restart-condition", "on-failure")
	case err == swarmnet.NodeRestarted:
		f.Found, f.Cure = "it has ended with its host", update(s, "--force")
	case strings.HasPrefix(err, "out of memory") && limit > 0:
		f = o.wrong("memory", fmt.Sprintf("out of memory at --limit-memory %dm", limit),
			"raise the limit, as by "+update(s, "--limit-memory", fmt.Sprint(2*limit, "m")))
	case strings.HasPrefix(err, "out of memory"):
		f = o.wrong("memory", "its node is out of memory", "let the managers find room for it with "+
			update(s, "--reserve-memory", "SIZE"))
	case strings.HasPrefix(err, "unhealthy: "):
		check, flags := healthCheck(t.Spec.Health)
		f = o.wrong("health", check+" fails: "+strings.TrimPrefix(err, "unhealthy: "),
			"correct the check with "+update(s, flags...)+"; if the program starts slowly, set --health-start-period")
	case t.Desired <= swarmnet.DesireRunning && (s.Spec.Mode.IsJob() || t.Spec.Restart.MaxAttempts > 0 ||
		t.Spec.Restart.Condition == swarmnet.RestartNone):
		f.Cure += "; then " + update(s, "--force") + " starts it again"
	}
	f.Task = t.ID
	return f
}

// healthCheck names a check, and returns the flags that replace it. A command is left out, because it may have secrets.
func healthCheck(h *swarmnet.HealthCheck) (name string, flags []string) {
	switch {
	case h != nil && h.HTTPPath != "":
		return fmt.Sprintf("--health-http %d%s", h.TCPPort, h.HTTPPath), []string{"--health-http", "PORT/PATH"}
	case h != nil && h.TCPPort != 0:
		return fmt.Sprint("--health-tcp ", h.TCPPort), []string{"--health-tcp", "PORT"}
	case h != nil && len(h.Command) > 0:
		return "--health-cmd", []string{"--health-cmd", "COMMAND"}
	}
	return "the health check of its image", []string{"--health-cmd", "COMMAND"}
}

func (in Input) cureForStart(s swarmnet.Service, t *swarmnet.Task) string {
	has := func(sign string) bool { return strings.Contains(t.Status.Err, sign) }
	for _, m := range t.Spec.Mounts {
		if m.Type == swarmnet.MountBind && has("mount source "+m.Source+" ") {
			return "create it on each node that may run the service, as by " + command("mkdir", "-p", m.Source) +
				"; or " + update(s, "--mount-rm", m.Target)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(t.Spec.Sysctls)) {
		if has("sysctl " + key) {
			return update(s, "--sysctl-rm", key)
		}
	}
	for _, u := range t.Spec.Ulimits {
		if has("ulimit " + u.Name + "=") {
			return update(s, "--ulimit-rm", u.Name) + ", or raise the daemon's own limit"
		}
	}
	switch {
	case has("containerd does not answer"):
		return "on " + in.names(t.Node) + ": `systemctl restart containerd`"
	case t.Status.Message == swarmnet.ImageMissingMessage:
		return "name an image that the node can get with " + update(s, "--image", "IMAGE") +
			"; a private one needs --with-registry-auth"
	case has(` user "`), has(` group "`):
		return "name one that exists, or a number, with " + update(s, "--user", "USER")
	case has("its directory "):
		return "create it, or " + update(s, "--workdir", "DIRECTORY")
	case has("command not found"), has("command cannot be run"):
		return "install the program, or name another with " +
			command("swarmnet", "service", "update", s.Spec.Name, "--", "COMMAND")
	}
	return "remove that cause on the node, or change the setting with `swarmnet service update`"
}
