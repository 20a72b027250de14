package rootdir

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReadsAreBoundedAndStayInTheRoot(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	err := errors.Join(os.Mkdir("root", 0o755), unix.Mkfifo("root/fifo", 0o644),
		os.WriteFile("file", []byte("outer"), 0o644), os.WriteFile("root/file", []byte("inner text"), 0o644),
		os.Symlink("/file", "root/absolute"), os.Symlink("../file", "root/up"), os.Symlink(dir+"/file", "root/out"))
	if err != nil {
		t.Fatal(err)
	}
	root := Root(dir + "/root")
	for name, want := range map[string]string{"absolute": "inner", "up": "inner", "out": "", "fifo": ""} {
		if got, err := root.Read(name, 5); string(got) != want || root.Empty(name) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
