package containerd

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// replacement has the volume "data" with old files, and a staged directory with new ones.
type replacement struct {
	Config
	t      *testing.T
	staged string
}

func newReplacement(t *testing.T) replacement {
	r := replacement{Config: Config{Volumes: t.TempDir()}, t: t}
	r.ok(r.CreateVolume("data", model.VolumeOptions{}))
	staged, err := r.StageVolume()
	r.ok(err)
	r.staged = staged
	r.ok(os.WriteFile(r.VolumePath("data/file"), []byte("old"), 0o600))
	r.ok(os.WriteFile(filepath.Join(staged, "file"), []byte("new"), 0o600))
	return r
}

func (r replacement) ok(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r replacement) content(volume string) string {
	text, _ := os.ReadFile(r.VolumePath(volume + "/file"))
	return string(text)
}

// withoutExchange replaces the volume on a file system that cannot exchange. It calls fault before the rename with
// the number step, and reports whether it got so far. A panic is a crash.
func (r replacement) withoutExchange(step int, fault func() error) (reached bool, err error) {
	defer func() { _ = recover() }()
	err = r.replaceVolume("data", r.staged, "former", func(from, to string, flags uint) error {
		step--
		if step == 0 {
			reached = true
			return fault()
		}
		if flags != 0 {
			return unix.EINVAL
		}
		return renameWithFlags(from, to, flags)
	})
	return reached, err
}

func TestReplacingWithoutExchangeSurvivesACrashAtEachStep(t *testing.T) {
	repairs := map[string]func(replacement) error{
		"the daemon starts": func(r replacement) error { return r.RepairVolumes() },
		"a task starts": func(r replacement) error {
			_, err := r.ensureVolume("task", model.Mount{Type: model.MountVolume, Source: "data", Target: "/d"})
			return err
		},
	}
	for name, repair := range repairs {
		for step, crashed := 1, true; crashed; step++ {
			r := newReplacement(t)
			var err error
			crashed, err = r.withoutExchange(step, func() error { panic("crash") })
			r.ok(err)
			r.ok(repair(r))
			unchanged := crashed && r.content("data") == "old"
			replaced := r.content("data") == "new" && r.content("former") == "old"
			if !unchanged && !replaced {
				t.Errorf("step %d, then %s: the volume has %q, its former %q",
					step, name, r.content("data"), r.content("former"))
			}
			r.ok(r.RepairVolumes())
			r.ok(r.DropStagedVolumes())
			if left := r.entries("."); len(left) > 0 {
				t.Errorf("step %d, then %s: %q are left", step, name, left)
			}
		}
	}
}

func TestFailedReplacementKeepsTheOldFiles(t *testing.T) {
	for step := 1; ; step++ {
		r := newReplacement(t)
		failed, err := r.withoutExchange(step, func() error { return unix.EIO })
		if !failed {
			return
		}
		if err == nil || r.content("data") != "old" {
			t.Errorf("step %d: %v; the volume has %q", step, err, r.content("data"))
		}
	}
}
