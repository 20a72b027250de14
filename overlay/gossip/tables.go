package gossip

import (
	"errors"

	"github.com/swarmnet/swarmnet/model"
)

// TablesHeaderKey is the key of the row that changes with each revision of the cluster's tables. The leader publishes
// these tables as rows of TablesKind. They are not in the view, because most nodes only store and relay them.
var TablesHeaderKey = RowKey{Kind: TablesKind, Name: "header"}

// tablesQuota is added to the quota of a manager. It has room for the largest tables and for their changes.
var tablesQuota = Quota{Rows: 1 << 17, Bytes: 64 << 20}

// SetManagers sets the owners that may publish large tables. All others have only the quota of the options, so that a
// worker cannot fill the memory of its peers. The map must not be modified afterwards.
func (t *Table) SetManagers(managers map[model.NodeID]bool) { t.managers = managers }

// quotaOf returns the quota of another owner.
func (t *Table) quotaOf(owner model.NodeID) Quota {
	q := t.opt.Quota
	if t.managers[owner] {
		q.Rows += tablesQuota.Rows
		q.Bytes += tablesQuota.Bytes
	}
	return q
}

// Apply changes several rows of this node. Flush publishes them together.
func (t *Table) Apply(changes []Change) error {
	var errs []error
	for _, ch := range changes {
		if ch.Deleted {
			t.Delete(ch.Key)
		} else {
			errs = append(errs, t.Put(ch.Key, ch.Value))
		}
	}
	return errors.Join(errs...)
}

// splitTables divides changes into batches with about minPage bytes of the tables each, so that nodes can download them
// in pages. Rows of other kinds are all in the first batch, or a whole state would remove them for a while.
//
// The tables have no header from the first batch to the last. So no release reads half a revision.
func (o *localRows) splitTables(changes []Change, isWhole bool) [][]Change {
	batches := [][]Change{nil}
	tablesBytes := 0 // in the last batch
	for _, ch := range changes {
		switch {
		case ch.Key == TablesHeaderKey:
		case ch.Key.Kind != TablesKind:
			batches[0] = append(batches[0], ch)
		default:
			if tablesBytes >= minPage {
				batches = append(batches, nil)
				tablesBytes = 0
			}
			last := len(batches) - 1
			batches[last] = append(batches[last], ch)
			tablesBytes += rowSize(ch.Key, ch.Value)
		}
	}
	last := len(batches) - 1
	if last == 0 {
		return [][]Change{changes}
	}
	if !isWhole { // a whole state removes the header by leaving it out
		batches[0] = append(batches[0], Change{Key: TablesHeaderKey, Deleted: true})
	}
	if header, ok := o.rows[TablesHeaderKey]; ok {
		batches[last] = append(batches[last], Change{Key: TablesHeaderKey, Value: header})
	}
	return batches
}
