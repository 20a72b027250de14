package untar

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"time"
)

const (
	maxDirMemory = 32 << 20
	dirOverhead  = 80 // the approximate memory of a directory without its path
)

// DirTimes delays the modification times of directories, because each new file changes that of its directory.
type DirTimes struct {
	root    *os.Root
	pending map[string]time.Time
	added   int // bytes, since the times were last applied
}

// NewDirTimes returns an empty DirTimes for the directories in root.
func NewDirTimes(root *os.Root) *DirTimes {
	return &DirTimes{root: root, pending: map[string]time.Time{}}
}

// Add notes the time of a directory. If the memory is full, it applies all times, and keeps only those of the
// directory and its ancestors. An archive in depth-first order does not return to the others.
func (d *DirTimes) Add(path string, modified time.Time) error {
	d.pending[strings.Clone(path)] = modified // a substring would keep its whole header in memory
	d.added += len(path) + dirOverhead
	if d.added < maxDirMemory {
		return nil
	}
	err := d.Apply()
	d.added = 0
	current := path + separator
	maps.DeleteFunc(d.pending, func(dir string, _ time.Time) bool {
		return dir != "." && !strings.HasPrefix(current, dir+separator)
	})
	return err
}

// Apply sets the times.
func (d *DirTimes) Apply() error {
	for path, modified := range d.pending {
		if info, err := d.root.Lstat(path); err != nil || !info.IsDir() {
			continue // a later entry has replaced it
		}
		if err := d.root.Chtimes(path, modified, modified); err != nil {
			return fmt.Errorf("cannot set the time of a directory: %w", err)
		}
	}
	return nil
}
