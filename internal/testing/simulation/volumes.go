package simulation

import (
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/inventory"
)

// volumes are the directories on a machine's disk, with the stored ledger. It implements inventory.Disk.
type volumes struct {
	dirs    map[string]inventory.Contents
	changes int64
	ledger  inventory.Ledger
}

func (v *volumes) Names() ([]string, error)            { return sorted(v.dirs), nil }
func (v *volumes) Scan(name string) inventory.Contents { return v.dirs[name] }

// Stamp does not change with later writes, as if they were in a subdirectory.
func (v *volumes) Stamp(name string) int64 {
	switch c, exists := v.dirs[name]; {
	case name == "":
		return v.changes
	case c.HasData:
		return 2
	case exists:
		return 1
	}
	return 0
}

// touch creates the volumes of a task, and writes to those that it may change.
func (n *node) touch(t swarmnet.Task) {
	v := &n.volumes
	for _, u := range t.Spec.LocalVolumes() {
		c, exists := v.dirs[u.Name]
		if u.Writes {
			c = inventory.Contents{HasData: true, Newest: n.clock()}
		}
		if !exists {
			v.changes++
		}
		v.dirs[u.Name] = c
	}
}

// openVolumes does what an agent does at its start.
func (d *daemon) openVolumes() {
	d.volumes.changes++ // a new daemon reads the list
	d.former = d.volumes.ledger.Join("simulated", inventory.Identity{Node: d.id, Machine: d.description().Machine()})
	d.reports.Put(d.volumes.ledger.Reports())
	d.followVolumes(d.set.Tasks)
	d.stepVolumes()
}

func (d *daemon) followVolumes(tasks map[swarmnet.TaskID]swarmnet.Task) {
	runs := func(id swarmnet.TaskID) bool { return d.loads[id] != nil && d.loads[id].there() }
	if d.uses.Follow(tasks, runs, d.clock()) {
		d.w.after(d.w.between(0, 100*time.Millisecond), d.guard(d.stepVolumes))
	}
}

func (d *daemon) stepVolumes() {
	reports, _ := d.volumes.ledger.Step(&d.volumes, d.uses.Take(), d.clock())
	d.reports.Put(reports)
	d.flush()
}

// reportVolumes handles a message about volumes.
func (m *manager) reportVolumes(ss *served, reports []swarmnet.VolumeReport, complete bool) {
	ss.volumes.Node, ss.volumes.Epoch = ss.feed.Node, ss.feed.Epoch
	ss.pending = append(ss.pending, ss.volumes.Take(m.view, reports, complete)...)
	m.commitReports(ss)
}
