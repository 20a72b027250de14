package gossip

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// localRows has the rows of this node, and the changes that are not signed yet.
type localRows struct {
	version      Version
	startVersion Version // set by Restart; version is higher if this node has received a batch of an earlier start
	seq          uint64
	rows         map[RowKey][]byte
	tablesRows   int                 // those of TablesKind
	bytes        int                 // the sum of rowSize
	changed      map[RowKey]struct{} // changed since the last Flush
	sendWhole    bool                // the next batch must have the whole state
}

// Put sets a row of this node. Flush publishes it. A row that other nodes would refuse is an error.
func (t *Table) Put(k RowKey, value []byte) error {
	old, ok := t.local.rows[k]
	switch {
	case ok && bytes.Equal(old, value):
		return nil
	case !k.valid() || len(value) > maxValue:
		return fmt.Errorf("%w: row %.64q of network %.64q with %d bytes", ErrMalformed, k.Name, k.Network, len(value))
	case !ok && !t.hasRoomFor(k.Kind):
		return fmt.Errorf("row %s: %w: this node publishes %d", k.Name, ErrQuota, len(t.local.rows))
	}
	if ok {
		t.local.count(k, old, -1)
	}
	t.local.count(k, value, 1)
	t.local.rows[k] = slices.Clone(value)
	t.local.markChanged(k)
	return nil
}

// hasRoomFor reports whether this node may add a row. It may lead before it has heard that it is a manager, so its
// tables have their quota in any case.
func (t *Table) hasRoomFor(kind Kind) bool {
	if kind == TablesKind {
		return t.local.tablesRows < tablesQuota.Rows
	}
	return len(t.local.rows)-t.local.tablesRows < t.opt.Quota.Rows
}

// count adds a row to the totals, or subtracts it if sign is -1.
func (o *localRows) count(k RowKey, value []byte, sign int) {
	o.bytes += sign * rowSize(k, value)
	if k.Kind == TablesKind {
		o.tablesRows += sign
	}
}

// rowSize returns the approximate size of an encoded row.
func rowSize(k RowKey, value []byte) int {
	const framing = 10
	return len(k.Network) + len(k.Name) + len(value) + framing
}

// Delete removes a row of this node. Flush publishes the removal.
func (t *Table) Delete(k RowKey) {
	old, ok := t.local.rows[k]
	if !ok {
		return
	}
	t.local.count(k, old, -1)
	delete(t.local.rows, k)
	t.local.markChanged(k)
}

func (o *localRows) markChanged(k RowKey) {
	if o.changed == nil {
		o.changed = map[RowKey]struct{}{}
	}
	o.changed[k] = struct{}{}
}

// Restart begins a new version of this node's rows. The next Flush publishes all of them. A version lower than the
// current one is ignored.
func (t *Table) Restart(v Version) {
	if v.compare(t.local.version) > 0 {
		t.local.startVersion = v
		t.local.restart(v)
	}
}

func (o *localRows) restart(v Version) { o.version, o.seq, o.sendWhole = v, 0, true }

// restartAbove begins a version above v, which an earlier start of this node used. The distance depends on the version
// of this start. Otherwise another start that also received v, and is forgotten now, could have chosen the same
// version.
func (o *localRows) restartAbove(v Version) {
	o.restart(Version{Epoch: max(v.Epoch, o.version.Epoch), Start: v.Start + 1 + mix(o.startVersion.Start)%(1<<20)})
}

// Flush signs the changes of this node's rows and returns them for all other nodes. It returns nil if there are none,
// or before the first Restart. If the stored changes have grown too large, it returns the whole state, so that all nodes
// can drop them. Over time this costs only a constant factor.
//
// Large changes of the cluster's tables become several batches. Flush returns the first, and Since the others.
func (t *Table) Flush() *Signed {
	o := &t.local
	if o.version == (Version{}) || len(o.changed) == 0 && !o.sendWhole {
		return nil
	}
	c := t.chains[t.opt.Self]
	if c == nil {
		c = newChain(t.opt.Self)
	}
	var changes []Change
	isWhole := o.sendWhole || t.needsWholeState(c)
	from := o.seq
	if isWhole {
		changes, from = wholeState(o.rows), 0
	} else {
		changes = o.unsignedChanges()
	}
	var first *Signed
	for _, part := range o.splitTables(changes, isWhole) {
		b := Batch{Owner: t.opt.Self, Version: o.version, From: from, To: from + uint64(len(part)), Changes: part}
		if from == 0 { // it must be newer than all batches that it replaces
			b.To = max(b.To, o.seq+uint64(max(1, len(o.changed))))
		}
		s := sign(t.opt.Cluster, t.opt.Sign, b)
		t.extend(c, s)
		first, from = cmp.Or(first, s), b.To
	}
	o.seq, o.changed, o.sendWhole = from, nil, false
	return first
}

// needsWholeState reports whether this node's chain would grow too large with the unsigned changes. A node that starts
// downloads all of it, and should receive less than twice the size of the rows.
func (t *Table) needsWholeState(c *chain) bool {
	const spareChanges, spareBytes = 128, 64 << 10 // so that a few rows are not sent again all the time
	o := &t.local
	size := c.bytes
	for k := range o.changed {
		size += rowSize(k, o.rows[k])
	}
	manyChanges := c.changes+len(o.changed) > 2*len(o.rows)+spareChanges
	manyBytes := size > o.bytes*7/4+spareBytes
	// The limits of the tables keep them within the quota of every node, at this factor.
	hasTables := o.tablesRows > 1 // more than a header
	nearQuota := !hasTables && c.bytes > t.opt.Quota.Bytes/2
	return manyChanges || manyBytes || nearQuota
}

func (o *localRows) unsignedChanges() []Change {
	changes := make([]Change, 0, len(o.changed))
	for _, k := range slices.SortedFunc(maps.Keys(o.changed), RowKey.compare) {
		value, ok := o.rows[k]
		changes = append(changes, Change{Key: k, Deleted: !ok, Value: value})
	}
	return changes
}

func wholeState(rows map[RowKey][]byte) []Change {
	out := make([]Change, 0, len(rows))
	for _, k := range slices.SortedFunc(maps.Keys(rows), RowKey.compare) {
		out = append(out, Change{Key: k, Value: rows[k]})
	}
	return out
}

// Rows returns the stored rows of an owner.
func (t *Table) Rows(owner model.NodeID) map[RowKey][]byte {
	if c := t.chains[owner]; c != nil {
		return c.rows(func(RowKey) bool { return true })
	}
	return map[RowKey][]byte{}
}

// rows returns the rows for whose keys wanted returns true.
func (c *chain) rows(wanted func(RowKey) bool) map[RowKey][]byte {
	rows := map[RowKey][]byte{}
	for _, s := range c.batches {
		for _, ch := range s.Batch.Changes {
			if !wanted(ch.Key) {
				continue
			}
			if ch.Deleted {
				delete(rows, ch.Key)
			} else {
				rows[ch.Key] = ch.Value
			}
		}
	}
	return rows
}
