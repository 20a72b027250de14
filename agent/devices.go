package agent

import (
	"sync/atomic"

	"github.com/swarmnet/swarmnet/internal/linux/cdi"
	"github.com/swarmnet/swarmnet/model"
)

// deviceWatch notices that the host's devices differ from those in the node's description. These are devices such as
// GPUs, which files of the Container Device Interface (CDI) describe.
type deviceWatch struct {
	reportedStamp atomic.Pointer[string] // the fingerprint of these files at the last description
}

// describe returns the devices for a description.
func (w *deviceWatch) describe() []string {
	w.reportedStamp.Store(new(cdi.Host().Stamp()))
	names := cdi.Host().Names()
	return names[:min(len(names), model.MaxCDIDevices)]
}

// changed reports whether the CDI files have changed since the last description. It reports each change only once.
func (w *deviceWatch) changed() bool {
	reported := w.reportedStamp.Load()
	return reported != nil && *reported != cdi.Host().Stamp() && w.reportedStamp.CompareAndSwap(reported, nil)
}
