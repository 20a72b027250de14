package gossip

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet"
)

// localRows has the rows of this node, and the changes that are not signed yet.
type localRows struct {
	version      Version
	startVersion Version // set by Restart; version is higher if this node has received a batch of an earlier start
	seq          uint64
	rows         map[RowKey][]byte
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
	case !ok && len(t.local.rows) >= t.opt.Quota.Rows:
		return fmt.Errorf("row %s: %w: this node publishes %d", k.Name, ErrQuota, len(t.local.rows))
	}
	t.local.rows[k] = slices.Clone(value)
	t.local.markChanged(k)
	return nil
}

// Delete removes a row of this node. Flush publishes the removal.
func (t *Table) Delete(k RowKey) {
	if _, ok := t.local.rows[k]; !ok {
		return
	}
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
// or before the first Restart. If there are many more stored changes than rows, it returns the whole state, so that
// all nodes can drop the changes. Over time this costs only a constant factor.
func (t *Table) Flush() *Signed {
	o := &t.local
	if o.version == (Version{}) || len(o.changed) == 0 && !o.sendWhole {
		return nil
	}
	c := t.chains[t.opt.Self]
	if c == nil {
		c = newChain(t.opt.Self)
	}
	b := Batch{Owner: t.opt.Self, Version: o.version, From: o.seq}
	manyChanges := c.changes+len(o.changed) > 2*len(o.rows)+128
	nearQuota := c.bytes > t.opt.Quota.Bytes/2 // large rows reach it with few changes
	if o.sendWhole || manyChanges || nearQuota {
		b.From = 0
		b.Changes = wholeState(o.rows)
		b.To = max(o.seq+uint64(max(1, len(o.changed))), uint64(len(b.Changes)))
	} else {
		for _, k := range slices.SortedFunc(maps.Keys(o.changed), RowKey.compare) {
			value, ok := o.rows[k]
			b.Changes = append(b.Changes, Change{Key: k, Deleted: !ok, Value: value})
		}
		b.To = b.From + uint64(len(b.Changes))
	}
	o.seq, o.changed, o.sendWhole = b.To, nil, false
	s := sign(t.opt.Cluster, t.opt.Sign, b)
	t.extend(c, s)
	return s
}

func wholeState(rows map[RowKey][]byte) []Change {
	out := make([]Change, 0, len(rows))
	for _, k := range slices.SortedFunc(maps.Keys(rows), RowKey.compare) {
		out = append(out, Change{Key: k, Value: rows[k]})
	}
	return out
}

// Rows returns the stored rows of an owner.
func (t *Table) Rows(owner swarmnet.NodeID) map[RowKey][]byte {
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
