package agent

import (
	"sync/atomic"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/linux/cdi"
)

// cdiLevel is the feature level from which the managers store the devices of nodes.
const cdiLevel = 6

// deviceWatch notices that the host's CDI devices differ from those in the node's description.
type deviceWatch struct {
	told atomic.Pointer[string] // the stamp of the files at the last description
	some atomic.Bool            // that description had devices
}

// describe returns the devices for a description.
func (w *deviceWatch) describe() []string {
	w.told.Store(new(cdi.Host().Stamp()))
	names := cdi.Host().Names()
	w.some.Store(len(names) > 0)
	return names[:min(len(names), swarmnet.MaxCDIDevices)]
}

// changed reports once that the files have changed since the last description.
func (w *deviceWatch) changed() bool {
	told := w.told.Load()
	return told != nil && *told != cdi.Host().Stamp() && w.told.CompareAndSwap(told, nil)
}
