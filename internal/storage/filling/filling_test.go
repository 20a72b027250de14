package filling

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// tree has the contents of files by their paths. A content that begins with -> is the target of a link.
type tree map[string]string

// parse reads words of the form PATH=CONTENT.
func parse(text string) tree {
	files := tree{}
	for word := range strings.FieldsSeq(text) {
		path, content, _ := strings.Cut(word, "=")
		files[path] = content
	}
	return files
}

type failer interface {
	Helper()
	Fatal(...any)
}

func must(t failer, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (files tree) write(t failer, dir string) {
	must(t, os.MkdirAll(dir, 0o755))
	for path, content := range files {
		path = filepath.Join(dir, path)
		must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.RemoveAll(path)))
		if target, isLink := strings.CutPrefix(content, "->"); isLink {
			must(t, os.Symlink(target, path))
		} else {
			must(t, os.WriteFile(path, []byte(content), 0o644))
		}
	}
}

func treeOf(t failer, dir string) tree {
	files := tree{}
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if target, err := os.Readlink(path); err == nil {
			files[path[len(dir)+1:]] = "->" + target
			return nil
		}
		content, err := os.ReadFile(path)
		files[path[len(dir)+1:]] = string(content)
		return err
	}))
	return files
}

// site is a volume and its images.
type site struct {
	Volume
	t      failer
	images int
}

func newSite(t failer, dir string) *site {
	s := &site{Volume: Volume{Dir: dir + "/volume", Record: dir + "/record"}, t: t}
	must(t, os.MkdirAll(s.Dir, 0o755))
	return s
}

func (s *site) image(files tree) Image {
	s.images++
	dir := fmt.Sprint(s.Dir, "-image-", s.images)
	files.write(s.t, dir)
	image, err := ReadImage(dir, dir, func(to, from string) error {
		files.write(s.t, to)
		for path := range files {
			if st, err := os.Lstat(filepath.Join(from, path)); err == nil && st.Mode().IsRegular() {
				must(s.t, os.Chtimes(filepath.Join(to, path), st.ModTime(), st.ModTime()))
			}
		}
		return nil
	})
	must(s.t, err)
	return image
}

func (s *site) deploy(files tree, req Request) error {
	plan, err := s.Plan(s.image(files), req)
	if err != nil {
		return err
	}
	return plan.Apply()
}

// run lets a task change the volume.
func (s *site) run(script string) {
	s.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = s.Dir
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatal(script, err, string(out))
	}
}

func TestOnlyFilesOfATaskAreData(t *testing.T) {
	for script, pristine := range map[string]bool{
		"true":                                 true,
		"echo x >dump.rdb; echo x >temp-7.rdb": true,
		"mkdir -p cache/a":                     true,
		"touch a d/b; chmod 600 a":             true,
		"rm -r ./*":                            true,
		": >d/mounted":                         true,
		"echo x >d/mounted":                    false,
		": >new":                               false,
		"echo x >d/dump.rdb":                   false,
		"printf 2 >a":                          false,
		"cp -p d/b t; printf 3 >d/b; touch -r t d/b; rm t": false,
		"rm a":            false,
		"mv a c":          false,
		"rm l; ln -s b l": false,
	} {
		s := newSite(t, t.TempDir())
		must(t, s.deploy(parse("a=1 d/b=2 l=->a \xff=3"), Request{MountPoints: []string{"d/mounted"}}))
		before := s.Examine()
		for !newerThanRecord(t, s) { // the clock of files has coarse steps
		}
		s.run(script)
		if got := s.Examine().Pristine; got != pristine || !before.Pristine {
			t.Errorf("pristine before %q: %t; after it: %t", script, before.Pristine, got)
		}
		if !pristine && !before.Changed(before.Cost) {
			t.Errorf("a listing does not notice %q", script)
		}
	}
}

func newerThanRecord(t *testing.T, s *site) bool {
	must(t, os.WriteFile(s.Record+".clock", []byte("x"), 0o644))
	return changeTime(s.Record+".clock") > changeTime(s.Record)
}

func TestUpdateMergesTheImageWithTheTask(t *testing.T) {
	for _, c := range []struct {
		name, old, script, next string
		policy                  Policy
		scratch                 bool
		want                    string // the files, or the conflicts
	}{
		{name: "site", old: "a=1 old/x=1", next: "a=2 new/x=2", want: "a=2 new/x=2"},
		{name: "cache", old: "a=1 d/b=1", script: "printf c >d/c", next: "a=2", want: "a=2 d/c=c"},
		{name: "edit", old: "a=1 b=1", script: "printf e >b", next: "a=2 b=1", want: "a=2 b=e"},
		{name: "deletion", old: "a=1 b=1", script: "rm b", next: "a=2 b=1", want: "a=2"},
		{name: "same edit", old: "a=1 b=1", script: "printf 2 >a", next: "a=2 b=2", want: "a=2 b=2"},
		{name: "types", old: "a=1 d/b=1", next: "a/b=2 d=->a", want: "a/b=2 d=->a"},
		{name: "dump", old: "a=1", script: "printf r >dump.rdb", next: "a=2 dump.rdb=2", want: "a=2 dump.rdb=r"},
		{name: "both", old: "a=1 b=1", script: "printf e >a", next: "a=2 b=2", want: "[a]"},
		{name: "both, in scratch", old: "a=1 b=1", script: "printf e >a", next: "a=2 b=2", scratch: true, want: "a=2 b=2"},
		{name: "both, the only file", old: "a=1", script: "printf e >a; : >c", next: "a=2", want: "[a]"},
		{name: "both add", old: "a=1", script: "printf e >b", next: "a=1 b=2", want: "[b]"},
		{name: "file over a cache", old: "a=1 d/b=1", script: ": >d/c", next: "a=1 d=2", want: "[d]"},
		{name: "link for a folder", old: "a=1 d/b=1", script: "rm -r d; ln -s .. d", next: "a=1 d/b=1 d/c=2", want: "[d/c]"},
		{name: "database", old: "a=1 b=1", script: "printf e >a; rm b", next: "a=2 b=2 c=2", want: "a=e"},
		{name: "database for .keep", old: ".keep=", script: "rm .keep; printf e >a", next: "a=2 b=2", want: "a=e"},
		{name: "database from nothing", script: "printf e >a", next: "a=2 b=2", want: "a=e"},
		{name: "emptied", old: "a=1", script: "rm a", next: "a=1", want: "a=1"},
		{
			name: "image", old: "a=1 b=1 d/x=1", script: "printf e | tee a b c; rm -r d", next: "a=2 b=1 d/x=1",
			policy: PreferImage, want: "a=2 b=1 c=e d/x=1",
		},
		{name: "volume", old: "a=1 b=1", script: "printf e >a", next: "a=2 b=2", policy: PreferVolume, want: "a=e b=1"},
		{name: "no record", old: "a=1", script: "rm ../record", next: "a=2 b=2", want: "a=1"},
		{name: "damaged record", old: "a=1", script: "echo { >../record", next: "a=2", policy: PreferImage, want: "a=2"},
	} {
		s := newSite(t, t.TempDir())
		must(t, s.deploy(parse(c.old), Request{}))
		s.run(c.script)
		before := treeOf(t, s.Dir)
		err := s.deploy(parse(c.next), Request{Policy: c.policy, Scratch: c.scratch})
		want := parse(c.want)
		if conflict, ok := errors.AsType[*ConflictError](err); ok && fmt.Sprint(conflict.Paths) == c.want {
			want, err = before, nil
		}
		if got := treeOf(t, s.Dir); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %s", c.name, got, err, c.want)
		}
	}
}

func TestAdoptedVolumeIsPristineIfItEqualsItsImage(t *testing.T) {
	for files, pristine := range map[string]bool{"a=1 d/b=1": true, "a=1 d/b=old": false} {
		s := newSite(t, t.TempDir())
		parse(files).write(t, s.Dir)
		before := s.Examine()
		must(t, s.Adopt(s.image(parse("a=1 d/b=1")), nil))
		if before.Pristine || !before.RecordChanged() || s.Examine().Pristine != pristine {
			t.Errorf("%s: pristine before the record: %t, and with it: %t", files, before.Pristine, s.Examine().Pristine)
		}
	}
}

// randomTree draws files whose paths are a file in one image, and a directory in another.
func randomTree(t *rapid.T, label string) tree {
	paths := rapid.SampledFrom([]string{"a", "b", "a/x", "a/y", "b/x", "b/x/z", "c"})
	files := tree(rapid.MapOf(paths, rapid.SampledFrom([]string{"1", "2", "->c"})).Draw(t, label))
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if _, kept := files[path]; kept {
			maps.DeleteFunc(files, func(p, _ string) bool { return strings.HasPrefix(p, path+"/") })
		}
	}
	files["index"] = label
	return files
}

// crash carries out the first steps of a plan.
func (s *site) crash(files tree, after func(steps int) int) {
	t := s.t
	plan, err := s.Plan(s.image(files), Request{})
	must(t, err)
	must(t, plan.begin())
	root, err := os.OpenRoot(s.Dir)
	must(t, err)
	defer root.Close()
	steps := plan.steps(root)
	for _, step := range steps[:after(len(steps))] {
		must(t, step())
	}
}

func TestRollbackRestoresAFileThatACrashHasLeftMissing(t *testing.T) {
	s, old := newSite(t, t.TempDir()), parse("a=1 b=1")
	must(t, s.deploy(old, Request{}))
	s.crash(parse("a/x=2 b=1"), func(int) int { return 1 })
	must(t, s.deploy(old, Request{}))
	if got := treeOf(t, s.Dir); !maps.Equal(got, old) {
		t.Errorf("the files are %v", got)
	}
}

func TestAnyCrashesEndWithTheLastImageAndTheAddedFiles(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		must(t, os.RemoveAll(dir))
		s, added := newSite(t, dir), tree{}
		if rapid.Bool().Draw(t, "has run") {
			must(t, s.deploy(randomTree(t, "first"), Request{}))
			if rapid.Bool().Draw(t, "has written") {
				added = parse("cache/c=own")
				added.write(t, s.Dir)
			}
		}
		for i := range rapid.IntRange(0, 2).Draw(t, "crashes") {
			s.crash(randomTree(t, fmt.Sprint("crash", i)), func(n int) int { return rapid.IntRange(0, n).Draw(t, "steps") })
			if got := s.Examine().Pristine; got != (len(added) == 0) {
				t.Fatalf("after a crash, pristine is %t", got)
			}
		}
		want := randomTree(t, "last")
		must(t, s.deploy(want, Request{}))
		maps.Copy(want, added)
		if got := treeOf(t, s.Dir); !maps.Equal(got, want) || s.Examine().Pristine != (len(added) == 0) {
			t.Fatalf("got %v, want %v; pristine: %t", got, want, s.Examine().Pristine)
		}
	})
}

func TestNoMergeLosesAFileOfATask(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		must(t, os.RemoveAll(dir))
		s := newSite(t, dir)
		old, present := randomTree(t, "old"), randomTree(t, "present")
		must(t, s.deploy(old, Request{}))
		for path := range present {
			if old[path] != "" && rapid.Bool().Draw(t, "untouched") {
				present[path] = old[path]
			} else {
				present[path] = "own"
			}
		}
		must(t, os.RemoveAll(s.Dir))
		present.write(t, s.Dir)
		err := s.deploy(randomTree(t, "next"), Request{})
		_, refused := errors.AsType[*ConflictError](err)
		got := treeOf(t, s.Dir)
		for path, content := range present {
			if got[path] != content && (refused || content == "own") || err != nil && !refused {
				t.Fatalf("%v has become %v: %v", present, got, err)
			}
		}
	})
}

func TestListingOfALargeTreeKeepsItsBudgetAndReachesEveryFile(t *testing.T) {
	const dirs, budget = 40, 2 * dirCost
	s, files := newSite(t, t.TempDir()), tree{}
	for i := range dirs {
		files[fmt.Sprint(i, "/file")] = "1"
	}
	must(t, s.deploy(files, Request{}))
	verdict := s.Examine()
	tree{verdict.dirs[dirs].path + "/file": "22"}.write(t, s.Dir)
	calls := 1
	for ; !verdict.Changed(budget) && calls < verdict.Cost; calls++ {
	}
	if want := verdict.Cost / budget; calls < want-1 || calls > want+1 {
		t.Errorf("the last file is listed by call %d, want %d", calls, want)
	}
}
