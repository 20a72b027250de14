package gossip

import "errors"

// TablesHeaderKey is the key of the row that changes with each revision of the cluster's tables. The leader publishes
// these tables as rows of TablesKind. They are not in the view, because most nodes only store and relay them.
var TablesHeaderKey = RowKey{Kind: TablesKind, Name: "header"}

// Apply changes several rows of this node. Flush publishes them in one batch.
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
