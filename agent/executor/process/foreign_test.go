package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A process chooses its own name, which is in the middle of its stat.
func FuzzProcessStat(f *testing.F) {
	f.Add("a) S 9 (b\n", uint8(0))
	f.Add("sh", uint8(30))
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, name string, missing uint8) {
		stat := "1 (" + name + ") S 7" + strings.Repeat(" 0", 20)
		for file, text := range map[string]string{"stat": stat[:max(0, len(stat)-int(missing))], "cmdline": ""} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		p, err := readProc(dir, 1, time.Time{})
		if missing == 0 && (err != nil || p.Parent != 7 || p.Command != "["+name+"]") {
			t.Errorf("got %+v, %v", p, err)
		}
	})
}
