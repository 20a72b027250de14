package untar

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func emptyRoot(t *testing.T) *os.Root {
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	t.Cleanup(func() { root.Close() })
	return root
}

func TestLinksAreResolvedWithinTheTree(t *testing.T) {
	root := emptyRoot(t)
	levels := strings.Repeat("d/", maxDepth/2)
	must(t, root.Mkdir("var", 0o700), root.Symlink("/run", "var/run"), root.Symlink("../var/run/lock", "var/lock"),
		root.Symlink("..", "up"), root.Symlink("loop", "loop"), root.Symlink(levels, "deep"))
	for name, want := range map[string]string{
		"/var/lock/f": "run/lock/f", "var/run": "var/run", "up/f": "leads out", "loop/f": "too many levels",
		"deep/" + levels + "f": "2049 levels", "deep/f": levels + "f",
	} {
		parent, path, err := Tree{root, true}.OpenParent(name)
		if path != want && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.20s: got %.20q, %v, want %.20s", name, path, err, want)
		}
		if err == nil {
			parent.Close()
		}
	}
	if _, _, err := (Tree{Root: root}).OpenParent("var/run/f"); err != ErrOutside {
		t.Errorf("an absolute link: %v", err)
	}
}

func TestDirectoriesKeepTheirTimesBeyondTheMemory(t *testing.T) {
	root := emptyRoot(t)
	times := NewDirTimes(root)
	then := time.Unix(1e9, 0)
	dirs := []string{".", "a", "ab", "ab/last"}
	for _, dir := range dirs {
		if dir == "ab/last" {
			times.added = maxDirMemory
		}
		must(t, root.MkdirAll(dir, 0o700), times.Add(dir, then))
	}
	if _, kept := times.pending["a"]; kept {
		t.Error("a finished directory stays in memory")
	}
	must(t, root.Mkdir("ab/last/x", 0o700), root.Mkdir("ab/x", 0o700), root.Mkdir("x", 0o700), times.Apply())
	for _, dir := range dirs {
		if info, err := root.Stat(dir); err != nil || !info.ModTime().Equal(then) {
			t.Errorf("%s has lost its time: %v", dir, err)
		}
	}
}
