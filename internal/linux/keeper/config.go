package keeper

import (
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// Config describes the sockets of one daemon. All paths are absolute.
type Config struct {
	// Dir is the keeper's own directory.
	Dir string
	// Paths has the public path of each socket, by a name that stays the same between daemons.
	Paths map[string]string
	// Main is the name of the socket that every daemon has.
	Main string
	// Witness is a file that older daemons replace at their start, and remove in a reset. Either ends the keeper.
	Witness string
	Logger  *slog.Logger `json:"-"`
}

// names returns the names of all sockets, in the order of their descriptors.
func (c Config) names() []string {
	return append([]string{controlName}, slices.Sorted(maps.Keys(c.Paths))...)
}

// link returns the path of a socket in the keeper's directory.
func (c Config) link(name string) string { return filepath.Join(c.Dir, name) }

// path returns the path at which a socket is dialled.
func (c Config) path(name string) string {
	if name == controlName {
		return c.link(name)
	}
	return c.Paths[name]
}

// unpublish removes the public names that a killed daemon has left. They are those of the links in dir.
func (c Config) unpublish(dir string) {
	for name, path := range c.Paths {
		if sameFile(filepath.Join(dir, name), path) {
			_ = os.Remove(path) // the next daemon replaces one that stays
		}
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func sameFile(a, b string) bool {
	first, errA := os.Lstat(a)
	second, errB := os.Lstat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}
