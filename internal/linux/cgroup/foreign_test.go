package cgroup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func FuzzCounters(f *testing.F) {
	f.Add("anon 4096\nshmem 0\n")
	f.Add("memory 0 1 0\ncgroup_disable=memory")
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(filepath.Join(dir, "memory.stat"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if n := (Group{{Path: dir}}).Number("memory.stat", "anon "); n != 0 && !strings.Contains(text, "anon ") {
			t.Errorf("a missing counter is %d", n)
		}
		memoryDisabled(text, text)
	})
}
