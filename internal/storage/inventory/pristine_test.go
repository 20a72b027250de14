package inventory

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/storage/filling"
	"github.com/swarmnet/swarmnet/model"
)

// anonymous returns the mount of a global service's anonymous volume, whose name needs no slot.
func anonymous(target string) model.Mount {
	s := model.ServiceSpec{Name: "db", Mode: model.Global}
	return model.Mount{Type: model.MountVolume, Source: s.AnonymousVolumeName(target), Target: target}
}

// assign gives the node one task with mounts, or none.
func (v *Inventory) assign(generation uint64, mounts ...model.Mount) {
	tasks := map[model.TaskID]model.Task{}
	for _, m := range mounts {
		t := model.Task{Service: "s", ServiceName: "db", Slot: 1, Generations: map[string]uint64{m.Source: generation}}
		t.Spec.Mounts = []model.Mount{m}
		t.Status.State = model.TaskAssigned
		tasks[model.TaskID(m.Source)] = t
	}
	v.Follow(tasks, func(model.TaskID) bool { return false })
}

func (n *node) expectPristine(when, name string, want bool) {
	n.t.Helper()
	n.step(n.t.Context())
	if r, reported := n.reports[name]; !reported || r.Pristine != want || r.Loss != 0 {
		n.t.Errorf("%s, the report is %+v", when, r)
	}
}

// fillWith records the present files of a volume as those of its image.
func fillWith(t testing.TB, v filling.Volume) {
	image, err := filling.ReadImage("image", v.Dir, nil)
	if err == nil {
		err = v.Adopt(image, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestAnonymousVolumeIsPristineUntilItsFirstWrite(t *testing.T) {
	n, m := start(t, t.TempDir()), anonymous("/data")
	n.assign(1, m, model.Mount{Type: model.MountVolume, Source: "named"})
	n.write("named/dump.rdb")
	n.expectPristine("before its creation", m.Source, true)
	n.expectPristine("with a name", "named", false)
	n.write(m.Source + "/dump.rdb")
	n.expectPristine("with a dump", m.Source, true)
	n.write(m.Source + "/deep/index")
	n.expectPristine("with unknown files", m.Source, false)
	fillWith(t, n.store.VolumeFilling(m.Source))
	n.expectPristine("with the files of its image", m.Source, true)
	n = start(t, n.store.Volumes)
	n.assign(1, m)
	n.expectPristine("for the next daemon", m.Source, true)
	n.write(m.Source + "/deep/upload")
	n.expectPristine("after a write", m.Source, false)
	os.Remove(n.store.VolumePath(m.Source + "/deep/upload"))
	n.write(m.Source + "/temp-1.rdb")
	n.expectPristine("while the writer runs", m.Source, false)
	n.Recheck([]string{m.Source})
	if !n.reports[m.Source].Pristine {
		t.Error("the end of the task does not free the volume")
	}
}

func TestVolumeOfATaskThatNeverStartedIsPristine(t *testing.T) {
	n, m := start(t, t.TempDir()), anonymous("/data")
	n.assign(1, m)
	n.assign(1)
	n.expectPristine("after a task that came and went between two steps", m.Source, true)
}

func TestVolumeWithoutDataIsNeverLost(t *testing.T) {
	for _, c := range []struct {
		target, file string
		lost         bool
	}{{"/data", "dump.rdb", false}, {"/tmp", "session", false}, {"/data", "table", true}} {
		n, m := start(t, t.TempDir()), anonymous(c.target)
		n.write(m.Source + "/" + c.file)
		n.assign(1, m)
		n.step(t.Context())
		os.RemoveAll(n.store.VolumePath(m.Source))
		n = start(t, n.store.Volumes)
		if lost := n.reports[m.Source].Loss != 0; lost != c.lost || n.LacksData(m.Source) != c.lost {
			t.Errorf("%+v: the report is %+v", c, n.reports[m.Source])
		}
	}
}

func TestVolumeOfAnEarlierReleaseIsPristineWithoutATask(t *testing.T) {
	n := start(t, t.TempDir())
	for name, want := range map[string]bool{anonymous("/data").Source + "_1": true, "db_files_1": false} {
		n.write(name + "/dump.rdb")
		n.Change(name, func(u *Use) { u.Service = "db" })
		n.expectPristine("without a task", name, want)
	}
}

func TestOnlyTheDumpOfASupersededCopyIsDropped(t *testing.T) {
	for _, c := range []struct {
		name       string
		generation uint64
		use        Use
		data, kept bool
	}{
		{name: "update", generation: 1, kept: true},
		{name: "return", generation: 3},
		{name: "return to data", generation: 3, data: true, kept: true},
		{name: "move", generation: 3, use: Use{Replaced: true, Moved: true}, kept: true},
		{name: "import", generation: 3, use: Use{Replaced: true}, kept: true},
	} {
		n, m := start(t, t.TempDir()), anonymous("/data")
		dump := m.Source + "/dump.rdb"
		n.write(dump)
		if c.data {
			n.write(m.Source + "/appendonly.aof")
		}
		n.assign(1, m)
		n.step(t.Context())
		n.assign(0)
		n.step(t.Context())
		n.Change(m.Source, func(u *Use) { u.Replaced, u.Moved = c.use.Replaced, c.use.Moved })
		n.step(t.Context())
		n.assign(c.generation, m)
		for _, kept := range []bool{c.kept, true} { // the next start keeps the dump of this one
			err := n.DropStaleDumps(t.Context(), m.Source)
			if _, missing := os.Stat(n.store.VolumePath(dump)); err != nil || (missing == nil) != kept {
				t.Errorf("%s: the dump should be kept: %t: %v, %v", c.name, kept, missing, err)
			}
			n.write(dump)
		}
	}
}

// hangingStore does not answer while its channel is open.
type hangingStore struct {
	containerd.Config
	answers *chan struct{}
}

func (s hangingStore) VolumePath(name string) string {
	<-*s.answers
	return s.Config.VolumePath(name)
}

func TestRecheckReportsDataIfTheDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers, m := make(chan struct{}), anonymous("/data")
		close(answers)
		var last model.VolumeReport
		v := Open(hangingStore{containerd.Config{Volumes: t.TempDir()}, &answers}, slog.New(slog.DiscardHandler))
		v.assign(1, m)
		v.Start(t.Context(), func(reports []model.VolumeReport) {
			for _, r := range reports {
				last = r
			}
		})
		answers = make(chan struct{})
		wasPristine := last.Pristine
		v.Recheck([]string{m.Source})
		if !wasPristine || last.Pristine {
			t.Errorf("pristine before: %t; the last report is %+v", wasPristine, last)
		}
		close(answers)
		synctest.Wait()
		v.step(t.Context())
		if !last.Pristine {
			t.Errorf("after the disk has answered, the report is %+v", last)
		}
	})
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkIdleStep measures the CPU time for 50 volumes in use. Run it with -benchtime 25x.
func BenchmarkIdleStep(b *testing.B) {
	for _, c := range []struct {
		name        string
		dirs, files int
	}{{"named", 0, 0}, {"empty", 0, 0}, {"site", 2, 5}, {"node_modules", 200, 10}} {
		b.Run(c.name, func(b *testing.B) {
			store := containerd.Config{Volumes: b.TempDir()}
			var mounts []model.Mount
			for i := range 50 {
				m := anonymous(fmt.Sprint("/", i))
				if c.name == "named" {
					m.Source = fmt.Sprint("named", i)
				}
				mounts = append(mounts, m)
				os.Mkdir(store.VolumePath(m.Source), 0o755)
				for j := range c.dirs * c.files {
					dir := store.VolumePath(fmt.Sprintf("%s/%d/lib", m.Source, j/c.files))
					os.MkdirAll(dir, 0o755)
					os.WriteFile(fmt.Sprint(dir, "/", j), nil, 0o644)
				}
				fillWith(b, store.VolumeFilling(m.Source))
			}
			v := Open(store, slog.New(slog.DiscardHandler))
			v.assign(1, mounts...)
			v.Start(b.Context(), func([]model.VolumeReport) {})
			for _, m := range mounts {
				for c.name != "named" && !v.Entry(m.Source).Pristine {
					v.step(b.Context())
				}
			}
			runtime.GC()
			before := cpuTime()
			for b.Loop() {
				time.Sleep(checkEvery) // the processor's caches are cold at each step
				v.step(context.Background())
			}
			b.ReportMetric(100*float64(cpuTime()-before)/float64(b.Elapsed()), "%core")
		})
	}
}
