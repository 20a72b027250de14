package simulation

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/model"
)

// checkVolumesEvery is the interval of the inventory.
const checkVolumesEvery = 4 * time.Second

// directory is a volume on one machine.
type directory struct {
	inode   uint64
	content write // the last write that it has, or 0
	changed time.Time
}

// volumes are the directories on a machine's disk, with the stored ledger. It implements inventory.Disk.
type volumes struct {
	dirs      map[string]directory
	unmounted map[string]directory
	changes   int64
	ledger    inventory.Ledger
}

func newVolumes() volumes {
	return volumes{dirs: map[string]directory{}, unmounted: map[string]directory{}}
}

func (v *volumes) Names() ([]string, error)     { return sorted(v.dirs), nil }
func (v *volumes) Directory(name string) uint64 { return v.dirs[name].inode }

func (v *volumes) Scan(name string) inventory.Contents {
	return inventory.Contents{HasData: v.dirs[name].content != 0, Newest: v.dirs[name].changed}
}

// Pristine is true for an empty volume, because no simulated image has files.
func (v *volumes) Pristine(name string, _, _ bool) bool { return !v.Scan(name).HasData }

// Stamp does not change with later writes, as if they were in a subdirectory.
func (v *volumes) Stamp(name string) int64 {
	if name == "" {
		return v.changes
	}
	d := v.dirs[name]
	return int64(2*d.inode) + int64(min(uint(d.content), 1))
}

// create puts a new directory in the place of a volume.
func (v *volumes) create(name string, content write, now time.Time) {
	v.changes++
	v.dirs[name] = directory{uint64(v.changes), content, now}
}

// touch creates the volumes of a task, and writes to those that it may change.
func (n *node) touch(t model.Task) {
	v := &n.volumes
	for _, u := range t.Spec.LocalVolumes() {
		if _, exists := v.dirs[u.Name]; !exists {
			v.create(u.Name, 0, n.clock())
		}
		if d := v.dirs[u.Name]; u.Writes {
			d.content = n.w.model.writes(t, n, u.Name)
			d.changed = n.clock()
			v.dirs[u.Name] = d
		}
	}
}

// lacksData is the agent's check before a start.
func (n *node) lacksData(t model.TaskSpec) bool {
	return slices.ContainsFunc(t.LocalVolumes(), func(u model.VolumeUse) bool {
		return n.volumes.ledger.Volumes[u.Name].LacksData(&n.volumes, u.Name)
	})
}

// openVolumes does what an agent does at its start.
func (d *daemon) openVolumes() {
	d.volumes.changes++ // a new daemon reads the list
	d.session.Volumes(d.volumes.ledger.Reports())
	d.followVolumes(d.set.Tasks)
	d.stepVolumes()
	d.periodic(checkVolumesEvery, d.stepVolumes)
}

func (d *daemon) followVolumes(tasks map[model.TaskID]model.Task) {
	runs := func(id model.TaskID) bool { return d.loads[id] != nil && d.loads[id].there() }
	if d.uses.Follow(tasks, runs, d.clock()) {
		d.w.after(d.w.between(0, 100*time.Millisecond), d.guard(d.stepVolumes))
	}
}

func (d *daemon) stepVolumes() {
	reports, _ := d.volumes.ledger.Step(&d.volumes, d.uses.Take(), d.clock())
	if len(reports) > 0 {
		d.tell(func(s *session.Session) { s.Volumes(reports) })
	}
}
