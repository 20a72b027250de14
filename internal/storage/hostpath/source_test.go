package hostpath

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/swarmnet/swarmnet/model"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// folder returns a new directory. Each file is NAME=TEXT, NAME->TARGET or NAME/.
func folder(t testing.TB, files ...string) string {
	dir := t.TempDir()
	for _, f := range files {
		if name, target, isLink := strings.Cut(f, "->"); isLink {
			must(t, os.Symlink(target, filepath.Join(dir, name)))
		} else if name, text, isFile := strings.Cut(f, "="); isFile {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
		} else {
			must(t, os.Mkdir(filepath.Join(dir, f), 0o755))
		}
	}
	return dir
}

func noMounts() []*mountinfo.Info { return nil }

func reportOf(path string) model.BindReport {
	return source{}.examine(path, true, allFiles, "", noMounts, time.Time{}).report
}

func TestDigestsAreEqualExactlyForEqualFiles(t *testing.T) {
	seen := map[string][]string{}
	for _, files := range [][]string{
		{"a=1"}, {"a=2"}, {"b=1"}, {"a="}, {"a/"}, {"a->1"}, {"a->2"}, {"a=1", "b="}, {"a=", "b=1"}, {"a/", "a/b=1"},
		{"a/", "b=1"}, {"a->/etc/passwd"},
	} {
		digest := reportOf(folder(t, files...)).Digest
		if other, clash := seen[digest]; clash || digest == "" || digest != reportOf(folder(t, files...)).Digest {
			t.Errorf("%q has the digest %q, which %q has, or its copy lacks", files, digest, other)
		}
		seen[digest] = files
	}
	a, b := folder(t, "app.yml=1"), folder(t, "v2.yml=1", "app.yml->v2.yml")
	if x, y := reportOf(a+"/app.yml"), reportOf(b+"/app.yml"); x.Digest == "" || x.Digest != y.Digest || x.Storage == y.Storage {
		t.Errorf("two files with one text are %+v and %+v", x, y)
	}
}

// Otherwise the first task of a service could start in a fresh checkout, although another node has the uploads.
func TestAFolderWithOnlyPlaceholdersIsEmpty(t *testing.T) {
	fresh, used := reportOf(folder(t, ".gitkeep=", ".gitignore=*")), reportOf(folder(t, ".gitkeep=", "photo="))
	if fresh.State != model.BindEmpty || used.State != model.BindFilled {
		t.Errorf("a fresh checkout is %+v, and one with an upload %+v", fresh, used)
	}
}

func TestLargeSourcesHaveNoDigest(t *testing.T) {
	var names []string
	for i := range maxFiles {
		names = append(names, fmt.Sprint(i, "="))
	}
	heavy := folder(t, "f=")
	must(t, os.Truncate(heavy+"/f", maxBytes+1))
	for _, dir := range []string{folder(t, names...), heavy} {
		if r := reportOf(dir); r.State != model.BindFilled || r.Digest != "" {
			t.Errorf("a large source is %+v", r)
		}
	}
	if reportOf(folder(t, names[1:]...)).Digest == "" {
		t.Error("a source within the limit has no digest")
	}
}

func TestAPipeIsNotRead(t *testing.T) {
	dir := folder(t)
	must(t, syscall.Mkfifo(dir+"/pipe", 0o600))
	if inside, pipe := reportOf(dir), reportOf(dir+"/pipe"); inside.Digest == "" || pipe.State != model.BindSpecial {
		t.Errorf("the folder is %+v, and the pipe %+v", inside, pipe)
	}
}

func TestABusySourceCausesFewReports(t *testing.T) {
	dir, now := folder(t, "sub/", "sub/log="), time.Unix(0, 0)
	s := source{}.examine(dir, true, allFiles, "", noMounts, now)
	idle := s.report.Digest
	// check returns the number of reports in an hour.
	check := func(change func(i int)) (reports int) {
		for i := range int(time.Hour / checkEvery) {
			change(i)
			now = now.Add(checkEvery)
			was := s.report
			s = s.examine(dir, true, allFiles, "", noMounts, now)
			if s.report != was {
				reports++
			}
		}
		return reports
	}
	reports := check(func(i int) {
		must(t, os.Truncate(dir+"/sub/log", int64(i+1)))
		if i > 0 && s.report.Digest == idle {
			t.Fatalf("after %d writes, the source still has the digest of its twins", i)
		}
	})
	if reports > 2 || s.report.Digest != "" {
		t.Errorf("a busy source has caused %d reports, and has the digest %q", reports, s.report.Digest)
	}
	if forced := s.examine(dir, true, withoutRest, "", noMounts, now); forced.report.Digest != reportOf(dir).Digest {
		t.Error("the end of its task brings no digest")
	}
	if reports := check(func(int) {}); reports != 1 || s.report.Digest != reportOf(dir).Digest {
		t.Errorf("after its last write, it has caused %d reports, and has the digest %q", reports, s.report.Digest)
	}
}

func TestAMountPointIsNoEmptyFolder(t *testing.T) {
	records, share := t.TempDir(), folder(t, "old/", "old/rows=1", "empty/")
	root := &mountinfo.Info{Mountpoint: "/", FSType: "ext4"}
	mounted := func() []*mountinfo.Info { return []*mountinfo.Info{root, {Mountpoint: share, FSType: "nfs4"}} }
	unmounted := func() []*mountinfo.Info { return []*mountinfo.Info{root} }
	look := func(path string, mounts mountTable) model.BindReport {
		return describe(path, stampOf(path), records, mounts)
	}
	for _, name := range []string{"/old", "/empty"} {
		was := look(share+name, mounted)
		if r := look(share+name, unmounted); r.State != model.BindUnmounted || !r.Remote {
			t.Errorf("without its share, %s is %+v", name, r)
		}
		if r := look(share+name, mounted); r != was {
			t.Errorf("with its share, %s is %+v, and was %+v", name, r, was)
		}
	}
	// The times of files lag behind the clock.
	for look(share+"/empty", unmounted).State == model.BindUnmounted {
		must(t, os.RemoveAll(share+"/empty/moved"))
		must(t, os.Mkdir(share+"/empty/moved", 0o755))
	}
	must(t, os.Remove(share+"/empty/moved"))
	if r := look(share+"/empty", unmounted); r.State != model.BindEmpty || r.Remote {
		t.Errorf("after a user has left the share, the folder is %+v", r)
	}
}

func TestAStartCreatesNewFoldersAndRecordsTheChoice(t *testing.T) {
	var last model.BindReport
	w, path := NewWatcher(t.TempDir(), func(r model.BindReport) { last = r }), t.TempDir()+"/logs/proxy"
	owner := model.FolderOwner{UID: uint32(os.Getuid()), GID: uint32(os.Getgid()), Mode: syscall.S_IFDIR | 0o2770}
	task := model.Task{Slot: 1, NewFolders: []model.Folder{{Path: path, Owner: owner}}}
	task.Meta.CreatedAt = time.Unix(100, 0).UTC()
	task.Spec.Mounts = []model.Mount{{Type: model.MountBind, Source: path, Target: "/data"}}
	must(t, writeChoice(w.records, path, time.Time{}, "n2"))
	must(t, w.PrepareStart(task))
	if last.State != model.BindEmpty || last.Owner != owner || !last.Chosen.Equal(task.Meta.CreatedAt) || last.LeftFor != "" {
		t.Errorf("the last report is %+v", last)
	}
}

// BenchmarkIdleCheck measures one of the checks that a node makes every checkEvery, with 50 sources of 200 files.
func BenchmarkIdleCheck(b *testing.B) {
	var names []string
	for i := range 200 {
		names = append(names, fmt.Sprint(i, "=text"))
	}
	w, paths := NewWatcher(b.TempDir(), func(model.BindReport) {}), map[string]bool{}
	for range 50 {
		paths[folder(b, names...)] = true
	}
	w.Watch(paths, nil, true)
	w.examineDue()
	for b.Loop() {
		w.checkAll()
	}
	b.ReportMetric(100*b.Elapsed().Seconds()/float64(b.N)/checkEvery.Seconds(), "%core")
}
