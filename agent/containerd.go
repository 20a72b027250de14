package agent

import (
	"context"
	"sync"
	"sync/atomic"
)

// containerdWatch is the state of followContainerd.
type containerdWatch struct {
	looking atomic.Bool
	seen    atomic.Bool            // a description had a version
	told    atomic.Pointer[string] // the version in the last description
}

// followContainerd notices that containerd has started or ended, and tells the managers. It does not block.
func (n *describer) followContainerd(ctx context.Context, wg *sync.WaitGroup) {
	engine, w := n.cfg.Workloads.Containers, &n.containerd
	if told := w.told.Load(); told != nil && *told != engine.Version() && w.told.CompareAndSwap(told, nil) {
		n.session.Describe()
	}
	if engine == nil || !engine.MayHaveChanged() || w.looking.Swap(true) {
		return
	}
	wg.Go(func() {
		defer w.looking.Store(false)
		was := engine.Version()
		err := engine.Look(ctx)
		switch {
		case engine.Version() == was || ctx.Err() != nil:
			return
		case err != nil:
			n.cfg.Logger.Warn("containers keep running, but none can start", "err", err)
		default:
			n.cfg.Logger.Info("containerd answers", "version", engine.Version())
		}
		n.changed()
	})
}

// describeContainerd returns the version of containerd for a description.
func (n *describer) describeContainerd() string {
	version := n.cfg.Workloads.Containers.Version()
	n.containerd.told.Store(&version)
	n.containerd.seen.CompareAndSwap(false, version != "")
	return version
}

// NeedsContainerd reports whether the node has tasks with images, or has offered to run them since its start.
func (a *Agent) NeedsContainerd() bool {
	for _, t := range a.Assigned().Tasks {
		if t.Spec.Container != nil && t.Wanted() {
			return true
		}
	}
	return a.describer.containerd.seen.Load()
}
