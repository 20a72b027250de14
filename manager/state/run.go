package state

import (
	"github.com/swarmnet/swarmnet/model"
)

// A run is a job with one task, which has the settings of another service and starts at most once: see model.RunOf.

// checkRun refuses a new run whose service is gone, and every change that involves a run.
func (x *tx) checkRun(id model.ServiceID, spec model.ServiceSpec) *Rejection {
	old, exists := x.s.Service(id)
	switch {
	case exists && old.Spec.IsRun():
		return reject(FailedPrecondition, "%s is a run, which cannot be changed or repeated: "+
			"start another with `swarmnet service run %s`", old.Spec.Name, old.Spec.Task.RunOf.Name).about(old)
	case !spec.IsRun():
		return nil
	case exists:
		return reject(InvalidArgument, "service %s cannot become a run", old.Spec.Name).about(old)
	}
	_, r := x.liveService(spec.Task.RunOf.Service)
	return r
}

func (s *State) hasTasks(id model.ServiceID) bool {
	for range s.Shared().TasksByService(id) {
		return true
	}
	return false
}

// runs returns the runs that are not being removed.
func (s *State) runs() (out []model.Service) {
	for v := range s.Shared().Services() {
		if v.Spec.IsRun() && !v.Removing {
			out = append(out, *v)
		}
	}
	return out
}

// splitRuns divides the names of services into those of ordinary services and those of runs.
func (s *State) splitRuns(names []string) (services, runs []string) {
	for _, name := range names {
		if v, _ := s.ServiceByName(name); v.Spec.IsRun() {
			runs = append(runs, name)
		} else {
			services = append(services, name)
		}
	}
	return services, runs
}

func (x *tx) removeRuns(service model.ServiceID) {
	for _, run := range x.s.runs() {
		if run.Spec.Task.RunOf.Service == service {
			run.Removing = true
			put(x, run)
		}
	}
}

// cancelRuns stops the runs that had yet to start in a backup, because they may have run since.
func (x *tx) cancelRuns(backup *State) {
	for _, run := range backup.runs() {
		if !backup.hasTasks(run.ID) {
			x.do(RemoveService{ID: run.ID})
		}
		for t := range backup.TasksByService(run.ID) {
			if t.Status.State < model.TaskRunning {
				x.do(SetDesired{Task: t.ID, Desired: model.DesireShutdown, Reason: "cluster restored"})
			}
		}
	}
}
