package untar

import (
	"fmt"
	"strings"
)

const (
	// MaxHeader bounds the extended headers of one file. archive/tar has the same limit for each of them.
	MaxHeader = 1 << 20
	// MaxExtents bounds the map of a sparse file, which takes 16 bytes of memory for each.
	MaxExtents = 2_000_000

	maxDepth = 2048 // a path within Linux's PATH_MAX cannot be deeper
	maxPath  = 32 << 10
	maxLinks = 40 // as in Linux
)

// CheckPath refuses a path that is too deep or too long for an archive.
func CheckPath(name string) error {
	inner := strings.Trim(strings.TrimPrefix(name, "./"), "/")
	if levels := strings.Count(inner, "/") + 1; levels > maxDepth {
		return fmt.Errorf("the path %.60q… has %d levels: at most %d are possible", name, levels, maxDepth)
	}
	if len(inner) > maxPath {
		return fmt.Errorf("the path %.60q… has %d bytes: at most %d are possible", name, len(inner), maxPath)
	}
	return nil
}
