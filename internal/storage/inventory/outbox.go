package inventory

import (
	"cmp"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/model"
)

// Outbox has the reports for the managers. Each stream gets all of them first, and then only changes.
type Outbox struct {
	all     map[string]model.VolumeReport
	unsent  map[string]model.VolumeReport
	listing bool
}

// Put adds reports.
func (o *Outbox) Put(reports []model.VolumeReport) {
	if o.all == nil {
		o.all, o.unsent = map[string]model.VolumeReport{}, map[string]model.VolumeReport{}
	}
	for _, r := range reports {
		o.all[r.Name], o.unsent[r.Name] = r, r
		if r.Missing && r.Loss == 0 {
			delete(o.all, r.Name)
		}
	}
}

// HasVolumes reports whether the node has any.
func (o *Outbox) HasVolumes() bool { return len(o.all) > 0 }

// NewStream makes all reports due. Before the first Put it does nothing, because the volumes are unknown.
func (o *Outbox) NewStream() { o.unsent, o.listing = maps.Clone(o.all), o.all != nil }

// Send passes the messages that are due to send. complete marks the end of a stream's first list.
func (o *Outbox) Send(send func(reports []model.VolumeReport, complete bool)) {
	byName := func(a, b model.VolumeReport) int { return cmp.Compare(a.Name, b.Name) }
	for part := range slices.Chunk(slices.SortedFunc(maps.Values(o.unsent), byName), limits.VolumesInReport) {
		send(part, false)
	}
	if o.listing {
		send(nil, true)
	}
	clear(o.unsent)
	o.listing = false
}
