package gossip

import (
	"cmp"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// followed has the rows of the view, and keeps them up to date batch by batch.
type followed struct {
	networks map[model.NetworkID]bool // nil: all
	rows     View
	// shared is set if View has returned the maps of rows. They are then copied before the next change.
	shared     bool
	generation uint64
}

// Follow limits the view to the rows of some networks, and those of this node. Before the first call it has all rows.
// The table still stores and relays the others, so the rows of a further network are in the view at once.
func (t *Table) Follow(networks []model.NetworkID) {
	was := t.followed.networks
	now, added := make(map[model.NetworkID]bool, len(networks)), map[model.NetworkID]bool{}
	var filter networkFilter
	for _, n := range networks {
		now[n] = true
		if was != nil && !was[n] {
			added[n] = true
			filter.add(n)
		}
	}
	t.followed.networks = now
	if was == nil || len(now)-len(added) < len(was) {
		t.dropUnfollowed()
	}
	if len(added) == 0 {
		return
	}
	for _, c := range t.chains {
		if c.owner != t.opt.Self && c.networks.meets(&filter) {
			for k, value := range c.rows(func(k RowKey) bool { return added[k.Network] }) {
				t.show(c.owner, Change{Key: k, Value: value})
			}
		}
	}
}

func (t *Table) dropUnfollowed() {
	f := &t.followed
	unfollowed := func(r EndpointRow) bool { return !t.follows(r.Owner, r.Network) }
	for id, first := range f.rows.Endpoints {
		if unfollowed(first) || slices.ContainsFunc(f.rows.claims[id], unfollowed) {
			f.set(id, slices.DeleteFunc(f.rows.all(id), unfollowed))
		}
	}
}

func (t *Table) follows(owner model.NodeID, n model.NetworkID) bool {
	return t.followed.networks == nil || t.followed.networks[n] || owner == t.opt.Self
}

// shows reports whether a row affects the view, or the rows of another kind.
func (t *Table) shows(owner model.NodeID, k RowKey) bool {
	switch k.Kind {
	case EndpointKind:
		return t.follows(owner, k.Network)
	case TablesKind:
		return k == TablesHeaderKey
	}
	return true
}

// showBatch updates the view for a batch that is about to extend a chain.
func (t *Table) showBatch(c *chain, b *Batch) {
	if b.From == 0 && len(c.batches) > 0 {
		absent := c.rows(func(k RowKey) bool { return t.shows(c.owner, k) })
		for _, ch := range b.Changes {
			delete(absent, ch.Key)
		}
		for k := range absent {
			t.show(c.owner, Change{Key: k, Deleted: true})
		}
	}
	for _, ch := range b.Changes {
		t.show(c.owner, ch)
	}
}

// show updates the view, or the rows of another kind, for one change.
func (t *Table) show(owner model.NodeID, ch Change) {
	if ch.Key.Kind == alarmKind {
		t.noteAlarm(owner, ch)
	}
	if ch.Key == complaintKey {
		t.noteComplaint(owner, ch)
	}
	if ch.Key.Kind == sightingKind {
		t.noteSighting(owner, ch)
	}
	if ch.Key.Kind == floatingKind {
		t.noteFloating(owner, ch)
	}
	if ch.Key == TablesHeaderKey {
		t.followed.generation++
	}
	if ch.Key.Kind != EndpointKind || !t.follows(owner, ch.Key.Network) {
		return
	}
	id := model.EndpointID(ch.Key.Name)
	row := EndpointRow{Network: ch.Key.Network, Owner: owner, State: decodeEndpoint(ch.Value)}
	rows := t.followed.rows.all(id)
	i, had := slices.BinarySearchFunc(rows, row, func(a, b EndpointRow) int {
		return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Network, b.Network))
	})
	switch {
	case ch.Deleted && had:
		rows = slices.Delete(rows, i, i+1)
	case ch.Deleted, had && rows[i] == row:
		return
	case had:
		rows[i] = row
	default:
		rows = slices.Insert(rows, i, row)
	}
	t.followed.set(id, rows)
}

// all returns the rows of an endpoint in a new slice, ordered by owner and network.
func (v *View) all(id model.EndpointID) []EndpointRow {
	if first, ok := v.Endpoints[id]; ok {
		return append([]EndpointRow{first}, v.claims[id]...)
	}
	return nil
}

// set replaces the rows of an endpoint.
func (f *followed) set(id model.EndpointID, rows []EndpointRow) {
	v := &f.rows
	if f.shared {
		now := maps.Clone(v.Endpoints)
		*v = View{Endpoints: now, claims: maps.Clone(v.claims), step: &step{from: v.Endpoints, to: now}}
		f.shared = false
	}
	f.generation++
	v.step.note(id)
	delete(v.claims, id)
	if len(rows) == 0 {
		delete(v.Endpoints, id)
		return
	}
	v.Endpoints[id] = rows[0]
	if len(rows) > 1 {
		if v.claims == nil {
			v.claims = map[model.EndpointID][]EndpointRow{}
		}
		v.claims[id] = rows[1:]
	}
}

// View returns the endpoints of the followed networks, together with the given liveness of nodes. The first change
// after a call copies them, so it should be called once for several changes.
func (t *Table) View(nodes map[model.NodeID]Liveness) View {
	t.followed.shared = true
	v := t.followed.rows
	v.Nodes = nodes
	return v
}

// Generation increases when the endpoints that View returns have changed, or the cluster's tables.
func (t *Table) Generation() uint64 { return t.followed.generation }

// networkFilter is a Bloom filter of networks with one hash. With it, Follow skips most owners.
type networkFilter [8]uint64

func (f *networkFilter) add(n model.NetworkID) {
	h := hashID(n)
	f[h/64%uint64(len(f))] |= 1 << (h % 64)
}

// meets reports whether two filters may have a network in common.
func (f *networkFilter) meets(o *networkFilter) bool {
	for i := range f {
		if f[i]&o[i] != 0 {
			return true
		}
	}
	return false
}
