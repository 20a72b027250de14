package kernelwatch

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/swarmnet/swarmnet/model"
)

// DirtyFlag is set if a part of the kernel's state may have changed since it was last read. While it is clear,
// differences are applied without reading that state first. Kernel events set it.
type DirtyFlag struct {
	hears func() bool // whether kernel events are received
	set   atomic.Bool
}

// NewDirtyFlag returns a clear flag. hears is Source.Hears.
func NewDirtyFlag(hears func() bool) *DirtyFlag { return &DirtyFlag{hears: hears} }

// Set sets the flag.
func (d *DirtyFlag) Set() { d.set.Store(true) }

// Take returns the flag and clears it, because the caller reads the state next. Without kernel events it returns true.
func (d *DirtyFlag) Take() bool { return d.set.Swap(false) || !d.hears() }

// Named collects the changes that name their part of the fabric, until a pass takes them. They include most of our
// own, which are thus read back soon. The zero value is ready to use.
type Named struct {
	mu       sync.Mutex
	some     bool
	networks map[model.VNI]bool
}

// Add adds a change.
func (n *Named) Add(c Change) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.some, n.networks = true, union(n.networks, c.Networks)
}

// Take returns the networks of the changes since its last call, and whether there were any changes.
func (n *Named) Take() (networks []model.VNI, some bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	networks, some = slices.Sorted(maps.Keys(n.networks)), n.some
	n.some, n.networks = false, nil
	return networks, some
}
