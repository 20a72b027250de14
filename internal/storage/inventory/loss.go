package inventory

import (
	"cmp"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// told returns the entry after the commands of users and the decisions of the managers.
func (e Entry) told(u Use) Entry {
	forgotten := e.Loss != 0 && e.Loss == u.Record.Forgotten
	switch {
	case u.Deleted:
		e = Entry{}
	case u.Replaced || forgotten:
		e = Entry{Service: e.Service, Kind: e.Kind, VolumeReport: model.VolumeReport{}.WithDecisionsOf(e.VolumeReport)}
		e.Moved = u.Moved
		e.Imported = u.Replaced && !u.Moved
	}
	e.Kind = max(e.Kind, u.Kind)
	chosen := max(u.Record.Generation, u.Generation) > e.Generation
	if chosen && e.LastDecision() != 0 && !e.Moved && !e.Imported && e.isAnonymous() {
		e.Superseded = true
	}
	e.Superseded = e.Superseded && !u.Renewed
	if chosen && !u.Replaced {
		e.Imported = false
	}
	if max(u.Record.LastDecision(), u.Generation) > e.LastDecision() {
		e.Moved = false
	}
	if u.Record.LastDecision() >= e.LastDecision() {
		e.VolumeReport = e.WithDecisionsOf(u.Record.VolumeReport)
	}
	if u.Generation > e.LastDecision() {
		e.Generation = u.Generation
		e.Branch = ""
	}
	return e
}

// LacksData reports whether data of a service has vanished: its directory is missing, or an empty or older one has
// taken its place. That is how a disk looks that is not mounted. Files that are deleted in their directory do not
// count, because programs do that. A pristine volume has no data to lose.
func (e Entry) LacksData(d Disk, name string) bool {
	ofService := e.Service != "" || e.Generation != 0 || e.Moved
	outdated := e.Left > e.Generation && !e.Moved
	hadData := e.MayHaveData() && !e.Pristine || e.Loss != 0
	if !ofService || outdated || !hadData || e.Kind == KindScratch {
		return false
	}
	switch dir := d.Directory(name); {
	case dir == 0:
		return true
	case dir == e.Directory, e.Directory == 0 && e.Loss == 0:
		return false
	}
	c := d.Scan(name)
	older := !c.Partial && c.Newest.Before(e.Written)
	return !c.Hidden && (!c.HasData || older)
}

// lost returns the entry of a volume that lacks its data. It keeps what identifies that data.
func (e Entry) lost(stamp int64, now time.Time) Entry {
	e.Loss = cmp.Or(e.Loss, uint64(now.UnixNano()))
	e.Missing = stamp == 0
	e.HasData = false
	e.Writing = false
	e.Stamp = 0
	return e
}
