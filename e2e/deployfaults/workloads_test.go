package deployfaults

import (
	"fmt"
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet/model"
)

type fate string

const (
	running   fate = "running"
	stopped   fate = "stopped"
	completed fate = "completed"
	lost      fate = "lost" // with its worker
)

// content is what a workload was started with.
type content struct {
	image, secret, config string
	hasPlatform           bool
}

type workload struct {
	content
	task    model.TaskID
	service string
	worker  *worker
	fate    fate
}

// workloads records all that the workers have started.
type workloads struct {
	mu   sync.Mutex
	all  []*workload
	seen []*release // those that the workloads have shown at some moment, of watched
	// watched are the releases that deploys have asked for.
	watched []*release
}

func (l *workloads) change(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
	for _, r := range l.watched {
		if !slices.Contains(l.seen, r) && l.difference(r, atExit) == nil {
			l.seen = append(l.seen, r)
		}
	}
}

func (l *workloads) watch(r *release) { l.change(func() { l.watched = append(l.watched, r) }) }

func (l *workloads) start(on *worker, t model.Task, secrets map[model.SecretID]model.Secret) {
	c := content{image: t.Spec.Image(), hasPlatform: len(t.Spec.Placement.Platforms) > 0}
	for _, ref := range t.Spec.Secrets {
		for _, s := range secrets {
			version, ok := s.Version(ref.Version)
			if ok && ref.Kind == model.KindConfig {
				c.config = string(version.Data)
			} else if ok {
				c.secret = string(version.Data)
			}
		}
	}
	l.change(func() { l.all = append(l.all, &workload{c, t.ID, t.ServiceName, on, running}) })
}

func (l *workloads) endAll(f fate, is func(*workload) bool) {
	l.change(func() {
		for _, w := range l.all {
			if w.fate == running && is(w) {
				w.fate = f
			}
		}
	})
}

func (l *workloads) end(id model.TaskID, f fate) {
	l.endAll(f, func(w *workload) bool { return w.task == id })
}

func (l *workloads) lose(on *worker) {
	l.endAll(lost, func(w *workload) bool { return w.worker == on })
}

// moment is the time at which the workloads are judged.
type moment bool

const (
	// atExit still counts the workloads of a dead worker, because nobody can know of their end at once. It accepts old
	// ones for whose end a deploy does not wait.
	atExit   moment = true
	inTheEnd moment = false
)

// difference returns nil if the workloads show a release.
func (l *workloads) difference(r *release, when moment) error {
	counts := map[string]int{}
	for _, w := range l.all {
		isRight := w.content == r.services[w.service].content
		mayRemain := when == atExit && !r.services[w.service].stopsFirst
		switch {
		case w.fate == running && !isRight && !mayRemain:
			return fmt.Errorf("%s runs %+v", w.service, w.content)
		case !isRight:
		case w.service == jobName && w.fate == completed, w.service != jobName && w.fate == running:
			counts[w.service]++
		case w.service != jobName && w.fate == lost && when == atExit:
			counts[w.service]++
		}
	}
	for name, s := range r.services {
		if counts[name] < s.replicas {
			return fmt.Errorf("%s has %d of %d workloads", name, counts[name], s.replicas)
		}
	}
	return nil
}

// show returns nil if the workloads show a release now.
func (l *workloads) show(r *release, when moment) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.difference(r, when)
}

func (l *workloads) haveShown(r *release) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.seen, r)
}

// count returns the number of workloads for which a condition holds.
func (l *workloads) count(is func(*workload) bool) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.all {
		if is(w) {
			n++
		}
	}
	return n
}
