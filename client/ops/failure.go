package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// outputLines is the number of lines that a failed command shows of a task's output.
	outputLines = 10
	// evidenceTimeout limits the search for the cause of a failure, because the task's node may not answer.
	evidenceTimeout = 10 * time.Second
)

// evidence explains why a release has failed.
type evidence struct {
	task   string // its name; empty if no failed task is stored
	cause  string
	output []string
}

// failure shows the output of the release's last failed task, and returns an error that begins with result.
func (w *serviceWait) failure(ctx context.Context, s Service, result string) error {
	w.gather(ctx, s)
	e := w.evidence
	if len(e.output) > 0 {
		w.Note("the last output of " + e.task + ":")
	}
	for _, line := range e.output {
		w.Note("  " + line)
	}
	why := cmp.Or(e.cause, release.Undone(s.Service), convergence(s).trouble())
	if why == "" {
		return errors.New(result)
	}
	return fmt.Errorf("%s: %s: see `swarmnet service logs %s`", result, why, s.Spec.Name)
}

// gather sets the evidence, once. It only adds to an error, so what cannot be read is left out.
func (w *serviceWait) gather(ctx context.Context, s Service) {
	if w.evidence != nil {
		return
	}
	w.evidence = new(evidence)
	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	tasks, _ := w.client.Tasks(ctx, TaskSource{Service: string(s.ID)})
	undone := !release.Holds(w.asked, s.Service)
	failed := slices.DeleteFunc(tasks, func(t model.Task) bool {
		ofRollback := undone && t.SpecVersion >= s.SpecVersion
		return !hasFailed(s.Service, t) || t.SpecVersion < w.asked.Update.SpecVersion || ofRollback
	})
	if len(failed) == 0 {
		return
	}
	last := slices.MaxFunc(failed, func(a, b model.Task) int { return cmp.Compare(a.Meta.Updated, b.Meta.Updated) })
	node := w.client.nameOfNode(ctx, last.Node)
	cause := fmt.Sprintf("task %s on %s: %s", last.ShortName(), node, cmp.Or(last.Status.Err, "exit status 0"))
	elsewhere := func(t model.Task) bool { return t.Node != last.Node }
	if len(failed) > 1 && s.Status.Nodes > 1 && !slices.ContainsFunc(failed, elsewhere) {
		cause += fmt.Sprintf("; all %d failures were on %s", len(failed), node)
	}
	w.evidence = &evidence{task: last.ShortName(), cause: cause, output: w.client.lastOutput(ctx, last.ID)}
}

// hasFailed reports whether a task is unhealthy, or has ended by itself although it should not.
func hasFailed(s model.Service, t model.Task) bool {
	if t.Status.State == model.TaskComplete {
		return !release.Succeeded(&s, &t)
	}
	return t.Status.State == model.TaskFailed || t.Status.State == model.TaskRejected || t.Status.Ailing()
}

func (c Client) nameOfNode(ctx context.Context, id model.NodeID) string {
	n, _ := c.GetNode(ctx, string(id)) // it may have been removed
	return cmp.Or(n.GetSpec().GetName(), n.GetDescription().GetHostname(), model.ShortID(id))
}

// lastOutput returns the last lines of a task, or none if the role may not read them.
func (c Client) lastOutput(ctx context.Context, id model.TaskID) (lines []string) {
	control, err := c.control(ctx)
	if err != nil {
		return nil
	}
	stream, err := control.ServiceLogs(ctx, &pb.ServiceLogsRequest{Task: string(id), Tail: outputLines})
	for err == nil {
		var line *pb.ServiceLogLine
		line, err = stream.Recv()
		if err == nil && line.GetError() == "" {
			lines = append(lines, strings.TrimRight(string(line.GetData()), "\r\n"))
		}
	}
	return lines
}
