package cli

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestOutputOverAnExistingFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	link := file + ".link"
	err := errors.Join(os.WriteFile(file, []byte("old"), 0o600), os.Chmod(file, 0o640), os.Symlink(file, link))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name, text, want string
		failure          error
	}{
		{file, "half", "old", io.ErrUnexpectedEOF},
		{file, "new", "new", nil},
		{link, "linked", "linked", nil},
	} {
		err := writeOver(step.name, func(w io.Writer) error {
			_, err := io.WriteString(w, step.text)
			return errors.Join(err, step.failure)
		})
		got, _ := os.ReadFile(file)
		if !errors.Is(err, step.failure) || string(got) != step.want {
			t.Fatalf("writing %q: error %v, content %q, want %q", step.text, err, got, step.want)
		}
		if info, _ := os.Stat(file); info.Mode() != 0o640 {
			t.Errorf("writing %q changes the mode to %v", step.text, info.Mode())
		}
	}
}
