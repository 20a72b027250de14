package limits

import (
	"cmp"

	"github.com/swarmnet/swarmnet/model"
)

// Nodes apply these defaults for the size of a task's log, and managers read up to them.
const (
	// defaultLogSize and defaultLogFiles apply to a task that sets no limit.
	defaultLogSize  = 5 << 20
	defaultLogFiles = 10
	// SmallLogSize and SmallLogFiles complete the limits of a task that sets only one. They also apply to a log in memory.
	SmallLogSize  = 1 << 20
	SmallLogFiles = 2
)

// LogWithDefaults returns the limits of a task with both fields set.
func LogWithDefaults(own model.LogLimits) model.LogLimits {
	if own == (model.LogLimits{}) {
		return model.LogLimits{MaxSizeBytes: defaultLogSize, MaxFiles: defaultLogFiles}
	}
	return model.LogLimits{
		MaxSizeBytes: cmp.Or(own.MaxSizeBytes, SmallLogSize),
		MaxFiles:     cmp.Or(own.MaxFiles, SmallLogFiles),
	}
}
