package process

import (
	"path/filepath"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// SetLimits changes the limits of a workload, if it runs. Its next run gets the limits of its own spec.
func (e *Executor) SetLimits(id model.TaskID, limits model.Limits) error {
	e.specMu.Lock()
	defer e.specMu.Unlock()
	st := e.Status(id)
	if st.Phase != executor.Running {
		return nil
	}
	path := filepath.Join(e.dir(id), specFile)
	var spec shimSpec
	if err := readJSON(path, &spec); err != nil || spec.Confinement.Limits == limits {
		return err
	}
	group := spec.Confinement.Cgroup
	if spec.Container != nil && len(group) == 0 { // runc has made it
		group = cgroup.OfTask(st.PID, string(id))
	} else if _, err := e.cfg.Policy.Cgroup.Task(id, limits); err != nil {
		return err
	}
	old := spec.Confinement.effectiveLimits()
	spec.Confinement.Limits = limits // for restoreLimits
	next := spec.Confinement.effectiveLimits()
	if err := group.Change(old, next); err != nil {
		if spec.Container != nil && len(cgroup.OfTask(st.PID, string(id))) == 0 {
			return nil // it has just exited
		}
		return err
	}
	err := writeJSON(path, spec, atomicfile.NoSync)
	if err != nil {
		_ = group.Change(next, old)
	}
	return err
}
