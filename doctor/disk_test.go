package doctor

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestDisks(t *testing.T) {
	good := Disk{Dir: "/d", Use: "its state", Flag: "--data-dir", Size: 20 << 30, Free: 10 << 30, Least: 64 << 20, Inodes: 1 << 20, FreeInodes: 1 << 19}
	for name, c := range map[string]struct {
		change  func(*Disk)
		verdict Verdict
		found   string
	}{
		"room":               {func(*Disk) {}, OK, "10GiB free of 20GiB"},
		"full":               {func(d *Disk) { d.Free = 12 << 20 }, Wrong, "disk full: /d has 12MiB free of 20GiB, so the daemon cannot store its state"},
		"quite full":         {func(d *Disk) { d.Free = 500 << 20 }, Note, "soon"},
		"large, quite full":  {func(d *Disk) { d.Size, d.Free = 1<<42, 20<<30 }, OK, ""},
		"no inodes":          {func(d *Disk) { d.FreeInodes = 3 }, Wrong, "has 3 of 1048576 inodes free"},
		"few inodes":         {func(d *Disk) { d.FreeInodes = 9000 }, Note, "soon"},
		"no count of inodes": {func(d *Disk) { d.Inodes, d.FreeInodes = 0, 0 }, OK, ""},
	} {
		d := good
		c.change(&d)
		got := disks(Facts{Disks: []Disk{d}})
		if len(got) != 1 || got[0].Verdict != c.verdict || !strings.Contains(got[0].Found, c.found) || (got[0].Cure == "") != (c.verdict == OK) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestFullDiskIsReportedOnce(t *testing.T) {
	const (
		full   = "little space for tasks in /run, which is full"
		low    = "little space for its state in /data"
		images = "little space for images in /run/images, which is full"
	)
	facts := Facts{Disks: []Disk{{Dir: "/run", Least: 1}, {Dir: "/data", Free: 2, Least: 1}}}
	for why, want := range map[string]string{full: "", low: low, full + "; " + images: images} {
		facts.Failing = []model.PartFailure{{Part: model.PartDisk, Why: why}}
		var got string
		for _, f := range failing(facts) {
			got += f.Found
		}
		if want != "" {
			want += ": the node is the last choice for new tasks"
		}
		if got != want {
			t.Errorf("%s: found %q, want %q", why, got, want)
		}
	}
}
