// Package logsize has the defaults for the size of a task's log. Nodes apply them, and managers read up to them.
package logsize

import (
	"cmp"

	"github.com/swarmnet/swarmnet"
)

const (
	// defaultSize and defaultFiles apply to a task that sets no limit.
	defaultSize  = 5 << 20
	defaultFiles = 10
	// SmallSize and SmallFiles complete the limits of a task that sets only one. They also apply to a log in memory.
	SmallSize  = 1 << 20
	SmallFiles = 2
)

// WithDefaults returns the limits of a task with both fields set.
func WithDefaults(own swarmnet.LogLimits) swarmnet.LogLimits {
	if own == (swarmnet.LogLimits{}) {
		return swarmnet.LogLimits{MaxSizeBytes: defaultSize, MaxFiles: defaultFiles}
	}
	return swarmnet.LogLimits{
		MaxSizeBytes: cmp.Or(own.MaxSizeBytes, SmallSize),
		MaxFiles:     cmp.Or(own.MaxFiles, SmallFiles),
	}
}
