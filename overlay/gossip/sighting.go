package gossip

import (
	"maps"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
)

// Sighting names a row with the endpoint from which a manager hears an outbound-only node. Other such nodes try to
// reach it there.
type Sighting struct{ By, Of model.NodeID }

// SetSighting sets a row of this node. The zero endpoint removes it. Flush publishes it.
func (t *Table) SetSighting(of model.NodeID, at netip.AddrPort) error {
	key := RowKey{Kind: sightingKind, Name: string(of)}
	if !at.IsValid() {
		t.Delete(key)
		return nil
	}
	return t.Put(key, at.AppendTo(nil))
}

// Sightings returns the rows of all nodes.
func (t *Table) Sightings() map[Sighting]netip.AddrPort { return maps.Clone(t.sightings) }

func (t *Table) noteSighting(owner model.NodeID, ch Change) {
	if t.sightings == nil {
		t.sightings = map[Sighting]netip.AddrPort{}
	}
	s := Sighting{owner, model.NodeID(ch.Key.Name)}
	t.sightings[s], _ = netip.ParseAddrPort(string(ch.Value))
	if ch.Deleted {
		delete(t.sightings, s)
	}
}
