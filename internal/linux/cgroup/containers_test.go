package cgroup

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSwapIsLimitedOnlyIfTheKernelCountsIt(t *testing.T) {
	for file, want := range map[string]bool{
		"system.slice/memory.max": false, "system.slice/memory.swap.max": true, "memory.swap.max": true,
		"memory/memory.limit_in_bytes": false, "memory/memory.memsw.limit_in_bytes": true,
	} {
		root := t.TempDir()
		if err := os.MkdirAll(filepath.Join(root, file), 0o700); err != nil {
			t.Fatal(err)
		}
		if countsSwap(root) != want {
			t.Errorf("with %s: %t", file, !want)
		}
	}
}
