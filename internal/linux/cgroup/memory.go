package cgroup

import (
	"math"
	"path/filepath"
	"strconv"
	"strings"
)

// MemoryLimit returns the lowest memory limit of this process's cgroup and its parents, in bytes. Without a limit, the
// result is above any host's memory.
func MemoryLimit() uint64 {
	return locate(read("/proc/self", "cgroup"), read("/proc/self", "mountinfo")).memoryLimit()
}

func (g Group) memoryLimit() uint64 {
	least := uint64(math.MaxUint64)
	lower := func(text string) {
		line, _, _ := strings.Cut(text, "\n")
		if limit, err := strconv.ParseUint(line, 10, 64); err == nil {
			least = min(least, limit)
		}
	}
	for _, d := range g {
		_, inherited, _ := strings.Cut(read(d.Path, "memory.stat"), "hierarchical_memory_limit ") // version 1
		lower(inherited)
		for path := d.Path; path != "/" && exists(path, "cgroup.procs"); path = filepath.Dir(path) {
			lower(read(path, "memory.max"))
			lower(read(path, "memory.high"))
		}
	}
	return least
}
