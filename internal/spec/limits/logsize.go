// Package limits has the defaults for the size of a task's log. Nodes apply them, and managers read up to them.
package limits

import (
	"cmp"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// defaultSize and defaultFiles apply to a task that sets no limit.
	defaultSize  = 5 << 20
	defaultFiles = 10
	// SmallLogSize and SmallLogFiles complete the limits of a task that sets only one. They also apply to a log in memory.
	SmallLogSize  = 1 << 20
	SmallLogFiles = 2
)

// LogWithDefaults returns the limits of a task with both fields set.
func LogWithDefaults(own model.LogLimits) model.LogLimits {
	if own == (model.LogLimits{}) {
		return model.LogLimits{MaxSizeBytes: defaultSize, MaxFiles: defaultFiles}
	}
	return model.LogLimits{
		MaxSizeBytes: cmp.Or(own.MaxSizeBytes, SmallLogSize),
		MaxFiles:     cmp.Or(own.MaxFiles, SmallLogFiles),
	}
}
