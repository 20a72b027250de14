package tables

import (
	"cmp"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/overlay/gossip"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// An object is an encoded swarmnet.v1.Assignments with nothing else in it. Its name is a prefix and its id. It is split
// into the rows NAME/0, NAME/1, …
const (
	nodePrefix     = "n:"
	networkPrefix  = "w:"
	servicePrefix  = "s:"
	endpointPrefix = "e:"
	// settingsObject has the cluster's settings for encryption.
	settingsObject = "settings"
	// partSize is the size of a full row. It must not grow, because older releases refuse a message with a larger row.
	partSize = 1024
)

func partKey(object string, part int) gossip.RowKey {
	return gossip.RowKey{Kind: gossip.TablesKind, Name: object + "/" + strconv.Itoa(part)}
}

// objectOf returns the name of the object to which a row belongs.
func objectOf(k gossip.RowKey) (object string, ok bool) {
	object, _, isPart := strings.Cut(k.Name, "/")
	return object, isPart && k.Kind == gossip.TablesKind
}

// Header describes the tables of one manager. The zero value stands for no tables.
type Header struct {
	Epoch, Revision uint64 // of the cluster
	FeatureLevel    uint32
	// TooLarge means that the tables exceed their limits, so there is only this header.
	TooLarge bool
}

// Compare orders headers by age. The greater one is newer.
func (h Header) Compare(o Header) int {
	return cmp.Or(cmp.Compare(h.Epoch, o.Epoch), cmp.Compare(h.Revision, o.Revision))
}

func (h Header) change() gossip.Change {
	m := &pb.GossipTablesHeader{Epoch: h.Epoch, Revision: h.Revision, FeatureLevel: h.FeatureLevel, TooLarge: h.TooLarge}
	value, _ := proto.Marshal(m) // numbers always encode
	return gossip.Change{Key: gossip.TablesHeaderKey, Value: value}
}

// headerAfter returns the header that an owner has after a batch. A header that cannot be read counts as none.
func headerAfter(h Header, b *gossip.Batch) Header {
	if b.From == 0 {
		h = Header{}
	}
	for i := range b.Changes {
		if ch := &b.Changes[i]; ch.Key == gossip.TablesHeaderKey {
			var m pb.GossipTablesHeader
			if proto.Unmarshal(ch.Value, &m) != nil {
				return Header{}
			}
			return Header{Epoch: m.Epoch, Revision: m.Revision, FeatureLevel: m.FeatureLevel, TooLarge: m.TooLarge}
		}
	}
	return h
}
