package process

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// openWriter returns a writer that takes the disk of a busy test machine for healthy.
func openWriter(t *testing.T, dir string, spec logSpec) *logWriter {
	t.Helper()
	w, err := newLogWriter(dir, spec)
	if err != nil {
		t.Fatal(err)
	}
	w.toFiles = newLogQueue(w.files, logPace{gatherTime: diskPace.gatherTime, fullPatience: time.Hour})
	t.Cleanup(w.close)
	return w
}

func readAll(t *testing.T, path string, tail int) (lines []string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	err = new(logReader).past(f, executor.LogQuery{Tail: tail}, func(l executor.Line) error {
		if string(l.Data) != gapNotice {
			lines = append(lines, string(l.Data))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

func TestLogKeepsLinesAndPieces(t *testing.T) {
	path := filepath.Join(t.TempDir(), logFile)
	w := openWriter(t, filepath.Dir(path), logSpec{})
	long := strings.Repeat("x", 3*maxLine)
	text := "one\n\ntwo three\n" + long + "\nthe end"
	w.copy("stdout", strings.NewReader(text))
	w.close()
	if got := strings.Join(readAll(t, path, 0), ""); got != text {
		t.Errorf("%d octets came back of %d", len(got), len(text))
	}
}

func TestLogIsBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), logFile)
	w := openWriter(t, filepath.Dir(path), logSpec{})
	const n = 100_000
	for i := range n {
		w.write("stderr", fmt.Appendf(nil, "line %d\n", i))
	}
	w.close()
	for _, p := range []string{path, path + ".1"} {
		if st, err := os.Stat(p); err != nil || st.Size() > LogSize || st.Size() == 0 {
			t.Errorf("%s: %v, %v", p, st, err)
		}
	}
	got := readAll(t, path, 0)
	first := n - len(got)
	for i, line := range got {
		if line != fmt.Sprintf("line %d\n", first+i) {
			t.Fatalf("line %d of what is left is %q", i, line)
		}
	}
	if got := readAll(t, path, 3); len(got) != 3 || got[2] != fmt.Sprintf("line %d\n", n-1) {
		t.Errorf("tail: %q", got)
	}
}

func TestLogHasTheSizeAndNumberOfFilesThatATaskSets(t *testing.T) {
	for _, files := range []uint32{1, 5} {
		disk := t.TempDir()
		w := openWriter(t, "", logSpec{Dir: disk, Limits: model.LogLimits{MaxSizeBytes: 600_000, MaxFiles: files}})
		const n = 4000
		line := func(i int) string { return fmt.Sprintf("%1000d\n", i) }
		for i := range n {
			w.copy("stdout", strings.NewReader(line(i)))
		}
		w.close()
		if entries, _ := os.ReadDir(disk); len(entries) != int(files) {
			t.Errorf("the files are %v, and should be %d", entries, files)
		}
		path := filepath.Join(disk, logFile)
		for _, c := range []struct {
			got         []string
			least, most int
		}{
			{readAll(t, path, 0), 500*int(files) - 499, 600 * int(files)},
			{readAll(t, path, 3), 3, 3},
		} {
			if len(c.got) < c.least || len(c.got) > c.most || c.got[0] != line(n-len(c.got)) {
				t.Errorf("%d files have %d lines, and should have the last %d to %d", files, len(c.got), c.least, c.most)
			}
		}
	}
}

func TestLogContinuesAfterARecordThatWasCut(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(logPath(dir), []byte("2030-01-\x00\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	w := openWriter(t, dir, logSpec{})
	w.write("stdout", []byte("next\n"))
	w.close()
	if got := readAll(t, logPath(dir), 0); !slices.Equal(got, []string{"next\n"}) {
		t.Errorf("got %q", got)
	}
}
