package gossip

import (
	"maps"

	"github.com/swarmnet/swarmnet/model"
)

// FloatingRows has the values of the rows about floating addresses, by address and owner. Package
// ingress/floating gives them their meaning. It is immutable.
type FloatingRows map[model.FloatingID]map[model.NodeID][]byte

// SetFloating sets this node's row about a floating address. A nil value removes it. Flush publishes it.
func (t *Table) SetFloating(id model.FloatingID, value []byte) error {
	k := RowKey{Kind: floatingKind, Name: string(id)}
	if value == nil {
		t.Delete(k)
		return nil
	}
	return t.Put(k, value)
}

// Floating returns the rows about floating addresses. Generation increases when they change.
func (t *Table) Floating() FloatingRows { return t.floating }

func (t *Table) noteFloating(owner model.NodeID, ch Change) {
	id, all, rows := model.FloatingID(ch.Key.Name), FloatingRows{}, map[model.NodeID][]byte{}
	maps.Copy(all, t.floating)
	maps.Copy(rows, all[id])
	rows[owner] = ch.Value
	if ch.Deleted {
		delete(rows, owner)
	}
	all[id] = rows
	if len(rows) == 0 {
		delete(all, id)
	}
	t.floating = all
	t.followed.generation++
}
