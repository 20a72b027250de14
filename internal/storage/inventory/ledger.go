// Package inventory keeps track of the volumes of a node: which have data, who wrote to them, and when.
package inventory

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/model"
)

// Disk has the volumes.
type Disk interface {
	// Names returns the names in order.
	Names() ([]string, error)
	// Stamp returns a number that changes with the entries of a volume's top directory. The empty name stands for the
	// list of volumes. It is cheap, and returns 0 if the directory does not exist.
	Stamp(name string) int64
	// Directory returns a number that changes if another directory takes the place of a volume's, or 0 if there is
	// none.
	Directory(name string) uint64
	Scan(name string) Contents
	// Pristine reports whether an anonymous volume is known to have no files of a task. Unless again is set, an earlier
	// result may stand. inUse means that the volume has a writer.
	Pristine(name string, again, inUse bool) bool
}

// Contents is the result of reading a volume's directories.
type Contents struct {
	HasData bool
	// Newest is the last change to a file. If Partial is set, there may be later ones.
	Newest  time.Time
	Partial bool
	// Hidden is set if the files are on a device of the node that only containers have mounted.
	Hidden bool
	// Remote is set if they are on a server.
	Remote bool
}

// Ledger is the stored knowledge of a node about its volumes. It outlives the node's membership in a cluster.
type Ledger struct {
	Cluster model.ClusterID
	// Nodes are the host's identities in that cluster, the present one last.
	Nodes   []Identity
	Volumes map[string]Entry

	listed int64    // the stamp of the list of volumes
	round  []string // the volumes whose stamps are compared next
}

// Identity is a node, and the machine on which it ran.
type Identity struct {
	Node    model.NodeID
	Machine model.Machine
}

// Entry is the record of one volume.
type Entry struct {
	model.VolumeReport
	Stamp int64
	// Directory is the one that has had the data. It is 0 if that is unknown.
	Directory uint64 `json:",omitzero"`
	// By and Since are the present writer and its start. They become Writer and Opened only if a file changes, so that
	// a look into an old copy does not make it the latest.
	By    string    `json:",omitzero"`
	Since time.Time `json:",omitzero"`
	// Moved is set if a move has brought the data, until the next decision arrives.
	Moved bool `json:",omitzero"`
	// Service is the last one that is known to have needed the volume.
	Service string `json:",omitzero"`
	Kind    Kind   `json:",omitzero"`
	// Superseded is set if the copy has become current again after another one was, until a task starts on it.
	Superseded bool `json:",omitzero"`
}

// Join records the node's identity, and returns the ids that the same machine has had in the cluster before.
func (l *Ledger) Join(cluster model.ClusterID, self Identity) (former []model.NodeID) {
	if l.Cluster != cluster {
		l.Cluster, l.Nodes = cluster, nil
		for name, e := range l.Volumes {
			e.VolumeReport = e.WithDecisionsOf(model.VolumeReport{})
			e.Loss = 0
			e.Service = ""
			l.Volumes[name] = e
		}
	}
	switch last := len(l.Nodes) - 1; {
	case last < 0 || l.Nodes[last].Node != self.Node:
		l.Nodes = append(l.Nodes[max(0, len(l.Nodes)-limits.FormerNodes):], self)
	case l.Nodes[last].Machine.Resembles(self.Machine):
		l.Nodes[last] = self
	}
	for _, was := range l.Nodes {
		if was.Node != self.Node && was.Machine.Resembles(self.Machine) {
			former = append(former, was.Node)
		}
	}
	return former
}

// Reports returns a report for each volume.
func (l *Ledger) Reports() (all []model.VolumeReport) {
	for _, e := range l.Volumes {
		all = append(all, e.VolumeReport)
	}
	return all
}

// perStep is the number of unused volumes that a step checks for files that a person has put there.
const perStep = 128

// Step brings the ledger up to date. It returns the reports to send, and whether the ledger must be saved.
func (l *Ledger) Step(d Disk, uses map[string]Use, now time.Time) (send []model.VolumeReport, changed bool) {
	due := l.due(d, uses)
	for _, name := range slices.Sorted(maps.Keys(due)) {
		was, known := l.Volumes[name]
		u, stamp := uses[name], d.Stamp(name)
		if u.holds > 0 {
			continue
		}
		e := was.told(u)
		// The managers must know from the start that a new anonymous volume has no data.
		awaitsCreation := u.Kind >= KindAnonymous && u.Writer != "" && !u.Ended
		switch {
		case e.LacksData(d, name):
			e = e.lost(stamp, now)
		case stamp != 0 || awaitsCreation:
			e = e.next(d, name, stamp, u, now)
		default:
			delete(l.Volumes, name)
			if known || u.Ended {
				wasNeverCreated := !known && u.Kind >= KindAnonymous // its task has ended before this step, and before its start
				send = append(send, model.VolumeReport{Name: name, Missing: true, Pristine: e.Pristine || wasNeverCreated})
			}
			changed = changed || known
			continue
		}
		// The managers assume that a task has written, until they hear otherwise. So each end gets a report.
		if e.VolumeReport != was.VolumeReport || u.Ended || u.Recheck {
			send = append(send, e.VolumeReport)
		}
		l.Volumes[name], changed = e, changed || e != was
	}
	return send, changed
}

// due returns the volumes that a step must look at. The first step takes all, because files may have been added while
// no daemon ran. After it, their number does not grow with that of the unused ones.
func (l *Ledger) due(d Disk, uses map[string]Use) map[string]bool {
	if l.Volumes == nil {
		l.Volumes = map[string]Entry{}
	}
	due := map[string]bool{}
	for name := range uses {
		due[name] = true
	}
	if stamp := d.Stamp(""); stamp != l.listed {
		if names, err := d.Names(); err == nil {
			l.listed = stamp
			for name, e := range l.Volumes {
				if _, there := slices.BinarySearch(names, name); !there || e.Writing {
					due[name] = true
				}
			}
			for _, name := range names {
				if _, known := l.Volumes[name]; !known {
					due[name] = true
				}
			}
		}
	}
	count := perStep
	if l.round == nil {
		count = len(l.Volumes)
	}
	if len(l.round) == 0 {
		l.round = slices.Sorted(maps.Keys(l.Volumes))
	}
	count = min(len(l.round), count)
	for _, name := range l.round[:count] {
		due[name] = true
	}
	l.round = l.round[count:]
	return due
}

// clockTick is the time by which the timestamps of files may lag behind the clock.
const clockTick = 10 * time.Millisecond

// next returns the entry after a step.
func (e Entry) next(d Disk, name string, stamp int64, u Use, now time.Time) Entry {
	e.Name = name
	e.Service = cmp.Or(u.Service, e.Service)
	e.Directory = d.Directory(name)
	e.Missing = false
	e.Loss = 0
	opens := u.Writer != "" && !e.Writing
	if opens {
		e.Writing, e.Since = true, u.Since
		e.Imported = e.Imported && u.Service == "" // a user may inspect or repair the copy with a container
	}
	e.By = cmp.Or(u.Writer, e.By)
	closes := e.Writing && (u.Writer == "" || u.Ended)
	switch noted := e.Writing && e.Opened.Equal(e.Since); {
	case stamp == 0: // its task has yet to create it
		e.Stamp = 0
		e.note(Contents{}, now)
	case noted && !closes:
		e.Writer = e.By
	case closes || stamp != e.Stamp || opens && !e.HasData:
		e.Stamp = stamp
		e.note(d.Scan(name), now)
	}
	if closes {
		e.Writing, e.By, e.Since = false, "", time.Time{}
	}
	again := opens || closes || u.Recheck || u.Deleted || u.Replaced
	e.Pristine = e.Kind == KindScratch || e.isAnonymous() && (stamp == 0 || d.Pristine(name, again, e.Writing))
	return e
}

// note records the contents of the volume.
func (e *Entry) note(c Contents, now time.Time) {
	e.Remote = c.Remote
	switch {
	case c.Hidden && !e.Writing:
		return
	case c.Hidden:
		c = Contents{HasData: true, Newest: now}
	}
	e.HasData = c.HasData
	switch {
	case !c.HasData:
		e.Writer, e.Opened, e.Written = "", time.Time{}, time.Time{}
	case e.Writing && c.Newest.After(e.Since.Add(-clockTick)):
		e.Writer, e.Opened, e.Written = e.By, e.Since, c.Newest
	case c.Partial:
		e.Opened, e.Written = time.Time{}, time.Time{}
	case !c.Newest.Equal(e.Written):
		e.Writer, e.Opened, e.Written = "", time.Time{}, c.Newest
	}
}
