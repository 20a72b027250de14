package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// wantOnly fails unless path has the content and the mode 0600, and is alone in its directory.
func wantOnly(t *testing.T, path, content string) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil || string(b) != content {
		t.Fatalf("got %q, %v; want %q", b, err, content)
	}
	if info, _ := os.Stat(path); info.Mode() != 0o600 {
		t.Errorf("the mode is %s", info.Mode())
	}
	if all, _ := os.ReadDir(filepath.Dir(path)); len(all) != 1 {
		t.Errorf("the directory has %v", all)
	}
}

func TestWriteReplacesTheFileAndWhatACrashLeft(t *testing.T) {
	for _, sync := range []Sync{NoSync, SyncFile, SyncAndDir} {
		path := filepath.Join(t.TempDir(), "f")
		err := errors.Join(os.WriteFile(path, []byte("old"), 0o644), os.WriteFile(path+".tmp", []byte("left"), 0o600))
		if err = errors.Join(err, Write(path, []byte("new"), 0o600, sync)); err != nil {
			t.Fatal(err)
		}
		wantOnly(t, path, "new")
	}
}

func TestFailedStreamKeepsTheOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	for content, want := range []error{nil, io.ErrUnexpectedEOF} {
		err := Stream(path, SyncAndDir, func(w io.Writer) error {
			w.Write([]byte{'0' + byte(content)})
			return want
		})
		if err != want {
			t.Fatalf("got %v, want %v", err, want)
		}
		wantOnly(t, path, "0")
	}
}
