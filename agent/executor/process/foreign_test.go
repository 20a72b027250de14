package process

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/procfs"
)

// A process chooses its own name, which is in the middle of its stat.
func FuzzProcessStat(f *testing.F) {
	f.Add("a) S 9 (b\n", uint8(0))
	f.Add("sh", uint8(30))
	dir := f.TempDir()
	proc, err := procfs.NewFS(dir)
	if err := errors.Join(err, os.Mkdir(filepath.Join(dir, "1"), 0o700)); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, name string, missing uint8) {
		stat := "1 (" + name + ") S 7" + strings.Repeat(" 0", 48)
		stat = stat[:max(0, len(stat)-int(missing))]
		for file, text := range map[string]string{"1/stat": stat, "1/cmdline": "", "1/status": "", "stat": ""} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		first, err := proc.Proc(1)
		if err != nil {
			t.Fatal(err)
		}
		p, err := readProc(first)
		if missing == 0 && (err != nil || p.Parent != 7 || p.Command != "["+name+"]") {
			t.Errorf("got %+v, %v", p, err)
		}
	})
}
