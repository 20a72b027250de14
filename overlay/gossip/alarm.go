package gossip

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	swarmnetv1 "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// An alarm is a row with which a node asks all others to check their data path to it, because most of its own checks
// fail. So each node needs to check only a few others by itself. No node is avoided for an alarm alone.

// Names of the rows of alarms.
const plainPath, encryptedPath = "vxlan", "wireguard"

// SetAlarm sets the alarm for this node's plain or encrypted data path. size is that of the lost packets in octets, or
// 0 to end the alarm. Flush publishes it.
func (t *Table) SetAlarm(encrypted bool, size int) error {
	k := RowKey{Kind: alarmKind, Name: plainPath}
	if encrypted {
		k.Name = encryptedPath
	}
	if size == 0 {
		t.Delete(k)
		return nil
	}
	value, err := proto.Marshal(&swarmnetv1.GossipAlarm{Size: uint32(size)})
	if err != nil {
		return err
	}
	return t.Put(k, value)
}

// Alarms returns the ways to the nodes that have an alarm, with the size of the lost packets.
func (t *Table) Alarms() map[Way]int { return maps.Clone(t.alarms) }

func (t *Table) noteAlarm(owner model.NodeID, ch Change) {
	var alarm swarmnetv1.GossipAlarm
	switch way := (Way{Node: owner, Encrypted: ch.Key.Name == encryptedPath}); {
	case ch.Key.Name != plainPath && !way.Encrypted: // of a newer version
	case ch.Deleted || proto.Unmarshal(ch.Value, &alarm) != nil:
		delete(t.alarms, way)
	default:
		t.alarms[way] = int(alarm.GetSize())
	}
}
