package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// waitFlags are the flags of commands that wait until a service has converged.
type waitFlags struct {
	detach, quiet bool
	verify        time.Duration
}

func (w *waitFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&w.detach, "detach", "d", false, "do not wait for the tasks")
	cmd.Flags().BoolVarP(&w.quiet, "quiet", "q", false, "show no progress")
	cmd.Flags().DurationVar(&w.verify, "verify", defaultVerify,
		"time for which new tasks must keep running until the command succeeds ("+verifyEnv+")")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) (err error) {
		if w.verify < 0 {
			return usagef("--verify %v: a duration from 0 is wanted", w.verify)
		}
		if !cmd.Flags().Changed("verify") {
			w.verify, err = envDuration(verifyEnv, defaultVerify)
		}
		return err
	}
}

// pollPeriod is the interval between two checks for convergence. Each check reads one service.
const pollPeriod = 50 * time.Millisecond

// answerTimeout bounds how long a command waits for nodes to add a converged service to their balancers.
const answerTimeout = 10 * time.Second

// wait shows the progress of a service and returns when it has converged: see ServiceStatus. changed is the service as
// the command left it. wait returns an error if that change was paused or rolled back, or if a node reports that it
// cannot serve the service.
func (a *app) wait(ctx context.Context, w waitFlags, changed *pb.Service) error {
	if w.detach {
		return nil
	}
	out := a.stdout
	if w.quiet {
		out = io.Discard
	}
	p := progress{w: out, live: isTerminal(out)}
	err := a.converge(ctx, &p, &verifier{period: w.verify, since: changed.GetMeta().GetUpdated()}, changed)
	switch {
	case err != nil && ctx.Err() != nil:
		p.end("interrupted: the service goes on converging in the background")
		return exitError{fmt.Errorf("interrupted while waiting for the service: it goes on converging"), 130}
	case err != nil && p.live && p.last != "":
		p.end(p.last)
	}
	return err
}

// converge is the loop of wait.
func (a *app) converge(ctx context.Context, p *progress, v *verifier, changed *pb.Service) error {
	hope := patience{best: -1, told: map[string]bool{}}
	tick := time.NewTicker(pollPeriod)
	defer tick.Stop()
	var running time.Time // since when all tasks run
	for {
		s, _, err := a.service(ctx, changed.GetId())
		if err == nil {
			err = stopped(s.Service, changed.GetSpecVersion())
		}
		if err != nil {
			return err
		}
		state := convergence{s}
		switch {
		case s.Status.Converged:
			p.show(state.String())
			stable, err := a.verify(ctx, v, s.Service, p)
			if err != nil {
				return err
			}
			if !stable {
				running = time.Time{}
				continue
			}
			p.end("service converged")
			for _, note := range state.nodeProblems(true) {
				fmt.Fprintln(a.stderr, "note: "+printable(note))
			}
			return nil
		case state.failedForGood():
			tasks, err := a.tasks(ctx, taskSource{service: string(s.ID)})
			if err != nil {
				return err
			}
			if slices.ContainsFunc(tasks, v.startedAndFailed) {
				return notRunningError(s.Service, state.trouble())
			}
		case !state.awaitsNodes():
			running = time.Time{}
		case running.IsZero():
			running = time.Now()
		case time.Since(running) > answerTimeout:
			p.show(state.String())
			if failing := state.nodeProblems(true); len(failing) > 0 {
				return fmt.Errorf("service %s runs, but %s: the nodes go on trying, and `swarmnet diff NODE` shows what is missing", s.Spec.Name, strings.Join(failing, "; "))
			}
			p.end("service converged; no word within " + answerTimeout.String() + ": " + strings.Join(state.nodeProblems(false), "; "))
			return nil
		}
		lines, enough := hope.step(state, time.Now())
		switch {
		case p.live:
			p.show(cmp.Or(hope.stalled(state, time.Now()), state.String()))
		case enough:
			return fmt.Errorf("service %s does not converge: %s: `swarmnet service ps %s` tells more; it goes on trying", s.Spec.Name, state, s.Spec.Name)
		default:
			for _, line := range lines {
				p.show(line)
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// convergence is the text for the progress of a service.
type convergence struct{ serviceInfo }

func (c convergence) String() string {
	s := c.count()
	switch {
	case c.trouble() != "":
		s += ": " + c.trouble()
	case c.pulling() != "":
		s += ": " + c.pulling()
	case (c.awaitsNodes() || c.Status.Converged) && c.Status.Running > 0:
		s += fmt.Sprintf(", answering on %d of %d nodes", c.Status.Answering, c.Status.Nodes)
	}
	return s
}

func (c convergence) count() string {
	if c.Spec.Mode == swarmnet.External {
		return fmt.Sprintf("%d sandboxes have joined", c.Status.Running)
	}
	return fmt.Sprintf("%d of %d tasks running", c.Status.Updated, c.Status.Desired)
}

// awaitsNodes reports whether all tasks run, and only nodes have not applied the service yet.
func (c convergence) awaitsNodes() bool {
	n := c.Status
	return !n.Converged && c.Allocated == c.SpecVersion && n.Running == n.Desired && n.Updated == n.Desired && n.Answering < n.Nodes &&
		c.Update.State != swarmnet.UpdateRunning && c.Update.State != swarmnet.UpdateRollingBack
}

// trouble returns the first error of a task.
func (c convergence) trouble() string {
	for _, p := range c.Status.Problems {
		if p.Task != "" && p.Failed {
			return p.Reason
		}
	}
	return ""
}

// pulling returns the progress of the first task that downloads its image.
func (c convergence) pulling() string {
	for _, p := range c.Status.Problems {
		if strings.HasPrefix(p.Reason, swarmnet.PullingMessage) {
			return p.NodeName + " is " + p.Reason
		}
	}
	return ""
}

// ended reports whether a task has ended and is missing. A task that waits for a node may still run later.
func (c convergence) ended() bool {
	return slices.ContainsFunc(c.Status.Problems, func(p swarmnet.ServiceProblem) bool { return p.Task != "" && p.TaskState.Terminal() })
}

// failedForGood reports whether a task has failed that neither a restart nor an update will replace.
func (c convergence) failedForGood() bool {
	return c.Spec.Task.Restart.Condition == swarmnet.RestartNone && c.Update.State == swarmnet.UpdateNone &&
		slices.ContainsFunc(c.Status.Problems, func(p swarmnet.ServiceProblem) bool {
			return p.TaskState == swarmnet.TaskFailed || p.TaskState == swarmnet.TaskRejected
		})
}

// nodeProblems returns the problems of nodes, each with the names of all its nodes.
func (c convergence) nodeProblems(failed bool) (out []string) {
	nodes := map[string][]string{}
	for _, p := range c.Status.Problems {
		if p.Task == "" && p.Node != "" && p.Failed == failed {
			nodes[p.Reason] = append(nodes[p.Reason], p.NodeName)
		}
	}
	for _, reason := range sortedKeys(nodes) {
		out = append(out, fmt.Sprintf("on %s %s", strings.Join(nodes[reason], ", "), reason))
	}
	return out
}

// leastPatience is the minimum time of failing tasks until the command stops waiting if there is no terminal.
const leastPatience = 30 * time.Second

// patience decides, if there is no terminal, which lines are printed and when the command stops waiting.
type patience struct {
	best  int // maximum number of running tasks so far
	since time.Time
	told  map[string]bool

	problem      string // see stalled
	problemSince time.Time
}

// step returns new lines, with each error only once. enough is true if tasks have been failing for too long without
// an increase of the running ones.
func (p *patience) step(c convergence, now time.Time) (lines []string, enough bool) {
	if n := int(c.Status.Updated); n > p.best {
		p.best, p.since = n, now
		lines = append(lines, c.count())
	}
	if why := cmp.Or(c.trouble(), c.pulling()); why != "" && !p.told[why] {
		p.told[why] = true
		lines = append(lines, c.String())
	}
	if line := p.stalled(c, now); line != "" && !p.told[line] {
		p.told[line] = true
		lines = append(lines, line)
	}
	return lines, c.ended() && now.Sub(p.since) >= max(leastPatience, c.Spec.Update.Monitor)
}

// stalled returns a line with the cause if the service has had the same problem for a while, but no task has failed.
func (p *patience) stalled(c convergence, now time.Time) string {
	line := ""
	if c.trouble() == "" && len(c.Status.Problems) > 0 {
		first := c.Status.Problems[0]
		if line = c.String() + ": " + first.Reason; first.NodeName != "" {
			line += " (" + first.NodeName + ")"
		}
	}
	if line != p.problem {
		p.problem, p.problemSince = line, now
	}
	if now.Sub(p.problemSince) < defaultNotice {
		return ""
	}
	return line
}

// stopped returns an error if the update to a version of the spec was paused, or rolled back since.
func stopped(s swarmnet.Service, version uint64) error {
	switch s.Update.State {
	case swarmnet.UpdatePaused, swarmnet.UpdateRollbackPaused:
		return fmt.Errorf("the update of %s stopped: %s", s.Spec.Name, s.Update.Message)
	case swarmnet.UpdateRolledBack:
		if s.SpecVersion > version { // otherwise this is the requested rollback, or an earlier one
			return fmt.Errorf("the update of %s was rolled back: %s", s.Spec.Name, s.Update.Message)
		}
	}
	return nil
}

// isTerminal reports whether a standard stream is a terminal.
func isTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// progress shows a status line. On a terminal the line is overwritten. Otherwise each status is a new line.
type progress struct {
	w    io.Writer
	live bool
	last string
}

func (p *progress) show(s string) {
	if s = printable(s); s == p.last {
		return
	}
	p.last = s
	if p.live {
		fmt.Fprintf(p.w, "\r\033[K%s", s)
		return
	}
	fmt.Fprintln(p.w, s)
}

func (p *progress) end(s string) {
	s, p.last = printable(s), ""
	if p.live {
		fmt.Fprintf(p.w, "\r\033[K%s\n", s)
		return
	}
	fmt.Fprintln(p.w, s)
}
