package flowloop

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// mostTraces limits the destinations that one checkup traces. Others are not reported.
const mostTraces = 32

// Tracer returns the step at which the path from a sandbox to a name or ADDRESS:PORT fails, or nil if it works.
type Tracer func(ctx context.Context, from model.TaskID, to string) *pb.TraceStep

// Looked is dns.Config.Looked.
func (l *Loop) Looked(sandbox, name string, resolved bool) {
	if !l.Counts() {
		return
	}
	l.lookupsMu.Lock()
	defer l.lookupsMu.Unlock()
	l.lookups.Note(model.TaskID(sandbox), name, resolved, time.Now())
}

// Failing returns the destinations that the tasks of services keep failing to reach, and that a trace cannot reach
// either. So the retries of a start that has succeeded since are left out.
func (l *Loop) Failing(ctx context.Context, trace Tracer) []*pb.FailingTarget {
	if !l.Counts() {
		return nil
	}
	l.refresh()
	l.settle(ctx)
	suspects := l.suspects()
	var traces panics.WaitGroup
	for _, alike := range suspects {
		traces.Go(func() {
			step := trace(ctx, model.TaskID(alike[0].GetClient()), cmp.Or(alike[0].GetName(), alike[0].GetAddr()))
			for _, f := range alike {
				f.Step = step
			}
		})
	}
	traces.Wait()
	return slices.DeleteFunc(slices.Concat(suspects...), func(f *pb.FailingTarget) bool { return f.GetStep() == nil })
}

// suspects returns the failing destinations. The tasks of a service share one list, and so one trace, for each.
func (l *Loop) suspects() [][]*pb.FailingTarget {
	type way struct {
		from model.ServiceID
		to   string
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	ways := map[way][]*pb.FailingTarget{}
	for _, id := range slices.Sorted(maps.Keys(l.set.Tasks)) {
		t := l.set.Tasks[id]
		if t.In() == "" || !t.Wanted() {
			continue
		}
		var names []*pb.FailingTarget
		locked(&l.lookupsMu, func() { names = l.lookups.Failing(id, now) })
		for _, f := range append(names, l.history.Failing(id, l.names, now)...) {
			f.Client = string(id)
			w := way{t.In(), cmp.Or(f.GetName(), f.GetAddr())}
			if ways[w] != nil || len(ways) < mostTraces {
				ways[w] = append(ways[w], f)
			}
		}
	}
	return slices.Collect(maps.Values(ways))
}

func locked(mu *sync.Mutex, do func()) {
	mu.Lock()
	defer mu.Unlock()
	do()
}
