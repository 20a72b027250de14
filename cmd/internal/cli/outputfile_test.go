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
	write := func(name string, failure error) error {
		return writeOver(name, func(w io.Writer) error {
			_, err := io.WriteString(w, name)
			return errors.Join(err, failure)
		})
	}
	err := write(file, io.ErrUnexpectedEOF)
	if _, missing := os.Stat(file); err == nil || missing == nil {
		t.Fatalf("a failure gives %v, and must leave no file", err)
	}
	if err := errors.Join(write(file, nil), os.Symlink(file, file+".soft"), os.Link(file, file+".hard")); err != nil {
		t.Fatal(err)
	}
	for _, link := range []string{file + ".soft", file + ".hard"} {
		err := write(link, nil)
		if got, _ := os.ReadFile(file); err != nil || string(got) != link {
			t.Errorf("writing through %s: error %v, content %q", link, err, got)
		}
	}
}
