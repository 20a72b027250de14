package agent

import (
	"errors"

	"github.com/swarmnet/swarmnet/model"
)

// limiter is implemented by an executor that can change the limits of a running workload.
type limiter interface {
	SetLimits(model.TaskID, model.Limits) error
}

// SetLimits changes the limits of a sandbox's current process, if it has one.
func (a *Agent) SetLimits(id model.TaskID, limits model.Limits) error {
	e, ok := a.parts.executor.(limiter)
	if !ok {
		return errors.ErrUnsupported
	}
	return e.SetLimits(id, limits)
}
