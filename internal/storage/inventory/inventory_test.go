package inventory

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/model"
)

// node is an Inventory on a real directory, with the last report of each volume.
type node struct {
	*Inventory
	t       *testing.T
	store   containerd.Config
	reports map[string]model.VolumeReport
}

func start(t *testing.T, dir string) *node {
	n := &node{t: t, store: containerd.Config{Volumes: dir}, reports: map[string]model.VolumeReport{}}
	n.Inventory = Open(n.store, slog.New(slog.DiscardHandler))
	n.Start(t.Context(), func(reports []model.VolumeReport) {
		for _, r := range reports {
			n.reports[r.Name] = r
		}
	})
	return n
}

func (n *node) write(path string) {
	path = n.store.VolumePath(path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("x"), 0o644)); err != nil {
		n.t.Fatal(err)
	}
}

// mount lets slot 1 of a service have the volume data, or none if service is empty.
func (n *node) mount(service string) {
	tasks := map[model.TaskID]model.Task{}
	if service != "" {
		t := model.Task{Service: "s", ServiceName: service, Slot: 1, Generations: map[string]uint64{"data": 7}}
		t.Spec.Mounts = []model.Mount{{Type: model.MountVolume, Source: "data"}}
		t.Status.State = model.TaskRunning
		tasks["t"] = t
	}
	n.Follow(tasks, func(model.TaskID) bool { return false })
}

func TestWriterIsKnownAfterACrash(t *testing.T) {
	n := start(t, t.TempDir())
	n.write("data/deep/down/file")
	n.mount("db")
	n.step(t.Context())
	n.write("data/deep/down/file")
	r := start(t, n.store.Volumes).reports["data"]
	if !r.HasData || r.Writing || r.Writer != "db.1" || r.Generation != 7 {
		t.Errorf("the next daemon reports %+v", r)
	}
}

func TestWriterBetweenTwoStepsIsNoticed(t *testing.T) {
	n := start(t, t.TempDir())
	n.mount("job")
	n.write("data/file")
	n.mount("")
	n.step(t.Context())
	if r := n.reports["data"]; r.Writing || r.Writer != "job.1" {
		t.Errorf("the report is %+v", r)
	}
}

func TestBusyAndIdleVolumesCauseNoReports(t *testing.T) {
	n := start(t, t.TempDir())
	n.mount("db")
	for i := range 2 * perStep {
		n.write(fmt.Sprint(i, "/file"))
	}
	n.write("data/file")
	n.step(t.Context())
	if len(n.reports) != 2*perStep+1 {
		t.Fatalf("%d volumes are reported", len(n.reports))
	}
	clear(n.reports)
	for i := range 4 {
		n.write(fmt.Sprint("data/", i))
		n.step(t.Context())
	}
	if len(n.reports) > 0 {
		t.Errorf("it reports %v", n.reports)
	}
}

func TestStartFindsTheFilesOfAllVolumes(t *testing.T) {
	n := start(t, t.TempDir())
	n.ledger.Volumes = map[string]Entry{}
	for i := range 2 * perStep {
		name := fmt.Sprint(i)
		n.ledger.Volumes[name] = Entry{VolumeReport: model.VolumeReport{Name: name}} // it was empty
		n.write(name + "/file")
	}
	if err := n.save(); err != nil {
		t.Fatal(err)
	}
	reports := start(t, n.store.Volumes).reports
	for name := range n.ledger.Volumes {
		if !reports[name].HasData {
			t.Fatalf("the next daemon reports %s as empty", name)
		}
	}
}

func TestSizeCountsEachFileOnceAndFollowsNoLink(t *testing.T) {
	n := start(t, t.TempDir())
	n.write("data/a/file")
	n.write("other/file")
	path := n.store.VolumePath
	want, err := Size(t.Context(), n.store, "other")
	err = errors.Join(err, os.Link(path("data/a/file"), path("data/twin")), os.Symlink("../other", path("data/out")))
	if got, sizeErr := Size(t.Context(), n.store, "data"); got != want || want == 0 || cmp.Or(err, sizeErr) != nil {
		t.Errorf("the size is %d, want %d: %v, %v", got, want, err, sizeErr)
	}
}

func TestOnlyTheSameMachineNamesItsFormerNodes(t *testing.T) {
	at := func(node model.NodeID, host string, addr byte) Identity {
		return Identity{node, model.Machine{Hostname: host, Addr: netip.AddrFrom4([4]byte{192, 0, 2, addr})}}
	}
	var l Ledger
	for _, step := range []struct {
		cluster model.ClusterID
		self    Identity
		want    string
	}{
		{"c", at("a", "db", 1), "[]"}, {"c", at("b", "db", 2), "[a]"},
		{"c", at("b", "clone", 3), "[]"}, {"c", at("c", "clone", 3), "[]"}, {"other", at("d", "clone", 3), "[]"},
	} {
		if got := fmt.Sprint(l.Join(step.cluster, step.self)); got != step.want {
			t.Errorf("%v names %s, want %s", step.self, got, step.want)
		}
	}
}

// FuzzLedger shows that a node reports its volumes whatever its stored ledger contains.
func FuzzLedger(f *testing.F) {
	f.Add(`{"Volumes": {"data": {"Name": "data", "Writing": true}, "gone": {"Name": "gone", "HasData": true}}}`)
	f.Add(`{"Volumes": {"da`)
	f.Fuzz(func(t *testing.T, text string) {
		n := start(t, t.TempDir())
		n.write("data/file")
		if err := os.WriteFile(n.store.VolumePath(File), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if r := start(t, n.store.Volumes).reports["data"]; !r.HasData || r.Writing {
			t.Errorf("the report is %+v", r)
		}
	})
}

func TestVanishedDataIsALoss(t *testing.T) {
	for script, lost := range map[string]bool{
		"mv volumes/data disk":                            true,
		"mv volumes/data disk; mkdir volumes/data":        true,
		"mv volumes disk":                                 true,
		"mv volumes/data disk; ln -s ../old volumes/data": true,
		"mv volumes/data disk; cp -a disk volumes/data":   false,
		"rm volumes/data/file":                            false,
	} {
		dir := t.TempDir()
		n := start(t, dir+"/volumes")
		n.write("../old/file")
		old := disk{Store: n.store, ctx: t.Context()}.Scan("../old").Newest
		for !n.reports["data"].Written.After(old) {
			n.mount("db")
			n.write("data/file")
			n.mount("")
			n.step(t.Context())
		}
		if out, err := exec.Command("sh", "-ec", "cd "+dir+"; "+script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		n = start(t, n.store.Volumes)
		loss := n.reports["data"].Loss
		if n.LacksData("data") != lost || (loss != 0) != lost {
			t.Errorf("after %q, the report is %+v", script, n.reports["data"])
		}
		n.Change("data", func(u *Use) { u.Record.Forgotten = loss })
		n.step(t.Context())
		if n.LacksData("data") || n.reports["data"].Loss != 0 {
			t.Errorf("after %q, the loss cannot be forgotten: %+v", script, n.reports["data"])
		}
	}
}

func TestStepDuringADeletionReportsNoLoss(t *testing.T) {
	for _, intended := range []bool{true, false} {
		n := start(t, t.TempDir())
		n.write("data/file")
		n.mount("db")
		n.step(t.Context())
		n.mount("")
		release := n.Hold("data")
		if err := n.store.RemoveVolume("data"); err != nil {
			t.Fatal(err)
		}
		n.step(t.Context())
		n.step(t.Context())
		if r := n.reports["data"]; r.Loss != 0 {
			t.Errorf("during the deletion, the report is %+v", r)
		}
		if intended {
			n.Change("data", (*Use).Delete)
		}
		release()
		n.step(t.Context())
		if r := n.reports["data"]; !r.Missing || (r.Loss == 0) != intended {
			t.Errorf("intended: %t: the report is %+v", intended, r)
		}
	}
}
