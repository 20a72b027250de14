package taskview

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
)

func FuzzNameFiles(f *testing.F) {
	f.Add("192.0.2.1 a b # c\nnameserver\n#\n")
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(filepath.Join(dir, "hosts"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, fields := range entries(rootdir.Root(dir), "/hosts") {
			if len(fields) < 2 || strings.Contains(strings.Join(fields, ""), "#") {
				t.Errorf("an entry is %q", fields)
			}
		}
	})
}
