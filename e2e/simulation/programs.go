package simulation

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/model"
)

// A task's environment says what its workload does.
const (
	envProgram = "PROGRAM=" // a behaviour, a dash and a number
	envEnds    = "ENDS=1"   // it does some work and exits, instead of serving
	// envWorksLong lets that work take longer than a broken server needs to exit.
	envWorksLong = "LONG=1"
)

// These are the behaviours of programs.
const (
	works        = "good"
	crashes      = "crash"
	failsOnce    = "flaky" // only its first workload crashes
	startsSlowly = "slowstart"
	stopsSlowly  = "slowstop" // it needs most of its grace period
	printsUsage  = "usage"    // it exits with 0 instead of serving
	fallsIll     = "ill"      // it keeps running, and soon fails its health check for good
)

var errRegistry = errors.New("the registry does not answer")

// build is what a workload runs.
type build struct {
	program, digest string
	secret          model.SecretID
}

func buildOf(spec model.TaskSpec) (b build) {
	for _, v := range spec.Env {
		if program, ok := strings.CutPrefix(v, envProgram); ok {
			b.program = program
		}
	}
	_, b.digest, _ = strings.Cut(spec.Image(), "@")
	for _, ref := range spec.Secrets {
		b.secret = ref.Version
	}
	return b
}

func (b build) does(behaviour string) bool { return strings.HasPrefix(b.program, behaviour+"-") }

// isBroken reports whether none of its workloads ever works.
func (b build) isBroken() bool { return b.does(crashes) || b.does(printsUsage) || b.does(fallsIll) }

// execution is the record of a workload that has become ready.
type execution struct {
	*workload
	build
	over               time.Duration // when it was stopped, or ended; 0 until then
	succeeded, crashed bool
}

// programs acts out the behaviours of workloads, and records what they did. If it is nil, all workloads just serve.
type programs struct {
	w            *World
	executions   []*execution
	progress     time.Duration // when a workload that works last became ready
	registryDown bool
	pulls        map[model.TaskID]error
	pullTime     time.Duration
	images       map[[2]string]time.Duration // the end of the pull, by node and image
	failedPull   time.Duration               // the last one
}

// actOut adds the state of a task's image and health check to the input of its runner.
func (p *programs) actOut(r *runner, in *task.Input, load *workload) {
	if p == nil {
		return
	}
	n, t := r.d.node, r.want.Task
	in.Image.Err = p.pull(n, t)
	if left := p.images[[2]string{n.name, t.Spec.Image()}] - p.w.now; left > 0 {
		in.Image.Missing, in.Image.Progress = true, "pulling its image"
		p.w.after(left, r.poke)
	}
	in.Checked = t.Spec.Health != nil
	if in.Checked && load != nil && load.listens && !load.sick {
		in.Health = task.Healthy
	}
}

// pull returns the result of fetching a task's image.
func (p *programs) pull(n *node, t model.Task) error {
	if err, tried := p.pulls[t.ID]; tried {
		return err
	}
	image := [2]string{n.name, t.Spec.Image()}
	_, begun := p.images[image]
	if p.registryDown && !begun {
		p.pulls[t.ID] = errRegistry
		p.failedPull = p.w.now
		return errRegistry
	}
	p.pulls[t.ID] = nil
	if !begun {
		p.images[image] = p.w.now + p.pullTime
	}
	return nil
}

func (p *programs) startDelay(l *workload) time.Duration {
	if p == nil || !buildOf(l.task.Spec).does(startsSlowly) {
		return 0
	}
	return p.w.between(3*time.Second, 40*time.Second)
}

func (p *programs) stopDelay(l *workload) time.Duration {
	if p == nil || !buildOf(l.task.Spec).does(stopsSlowly) {
		return 0
	}
	return p.w.between(l.task.Spec.StopGracePeriod/2, l.task.Spec.StopGracePeriod)
}

// ready records a workload, and schedules its exit. It lives long enough for a client to see it run.
func (p *programs) ready(l *workload) {
	if p == nil {
		return
	}
	e := &execution{workload: l, build: buildOf(l.task.Spec)}
	ranBefore := slices.ContainsFunc(p.executions, func(o *execution) bool { return o.program == e.program })
	p.executions = append(p.executions, e)
	exit := func(code int, delay time.Duration) {
		p.w.after(delay, func() {
			if l.there() && !l.status.Stopping {
				e.succeeded = code == 0 && !e.does(printsUsage)
				e.crashed = !e.succeeded
				l.end(code)
			}
		})
	}
	within := func(most time.Duration) time.Duration { return p.w.between(100*time.Millisecond, most) }
	switch {
	case e.does(crashes), e.does(failsOnce) && !ranBefore:
		exit(1, within(3*time.Second))
	case e.does(printsUsage):
		exit(0, within(3*time.Second))
	case e.does(fallsIll):
		p.w.after(within(3*time.Second), e.fallIll)
	default:
		p.progress = p.w.now
		if slices.Contains(l.task.Spec.Env, envWorksLong) {
			exit(0, limits.PeriodicWork+within(7*time.Second))
		} else if slices.Contains(l.task.Spec.Env, envEnds) {
			exit(0, within(7*time.Second))
		}
	}
}

func (e *execution) fallIll() {
	if e.there() && !e.status.Stopping {
		e.sick, e.crashed = true, true
		e.changed()
	}
}

// recordEnds notes the workloads that no longer serve, for whatever reason.
func (p *programs) recordEnds() {
	for _, e := range p.executions {
		if e.over == 0 && (!e.there() || e.status.Stopping || e.sick) {
			e.over = p.w.now
		}
	}
}
