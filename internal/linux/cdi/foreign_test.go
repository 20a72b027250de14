package cdi

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func FuzzDamagedFileHidesOnlyItsOwnDevices(f *testing.F) {
	const form = `{"cdiVersion": "0.6.0", "kind": "%s.com/gpu", "devices": [{"name": "a", "containerEdits": {%s}}]}`
	for _, edits := range []string{`"env": ["A=1"]`, `"deviceNodes": [null]`, `"hooks": [null]`, `"mounts": [null]`} {
		f.Add(fmt.Sprintf(form, "other", edits))
	}
	f.Add("null")
	dir := f.TempDir()
	good := fmt.Appendf(nil, form, "intact", `"env": ["A=1"]`)
	if err := os.WriteFile(filepath.Join(dir, "intact.json"), good, 0o600); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(filepath.Join(dir, "other.yaml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		d := Dirs{dir}
		if !slices.Contains(d.Names(), "intact.com/gpu=a") && !strings.Contains(text, "intact") {
			t.Errorf("the devices are %q, the faults %q", d.Names(), d.Faults())
		}
	})
}
