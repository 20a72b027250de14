package cgroup

import (
	"math"
	"os"
	"path/filepath"
	"testing"
)

func TestMemoryLimitIsTheLowestOfAllParents(t *testing.T) {
	for want, files := range map[uint64]map[string]string{
		math.MaxUint64: {"own/memory.max": "max"},
		100:            {"own/memory.max": "200", "memory.max": "100"},
		200:            {"own/memory.high": "200", "memory.max": "300"},
		300:            {"own/memory.stat": "cache 1\nhierarchical_memory_limit 300\ntotal_cache 1"},
	} {
		root := t.TempDir()
		own := filepath.Join(root, "own")
		if err := os.Mkdir(own, 0o700); err != nil {
			t.Fatal(err)
		}
		files["cgroup.procs"], files["own/cgroup.procs"] = "", ""
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(root, name), []byte(text+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := (Group{{Path: own}}).memoryLimit(); got != want {
			t.Errorf("%v: got %d, want %d", files, got, want)
		}
	}
}
