package floating

import (
	"net/netip"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// State is a node's part in an address.
type State uint8

const (
	None     State = iota // the node has no row
	Holding               // it answers for the address
	Offering              // it does so until another node takes the address
	Released              // it has held the address, and may still carry connections
)

// Holds reports whether the node answers for the address.
func (s State) Holds() bool { return s == Holding || s == Offering }

// Row is what a node publishes about an address by gossip.
type Row struct {
	State State
	Term  uint64          // above those of all earlier holders that the node knows
	To    swarmnet.NodeID // the only node that may take an offer; empty: any
	MAC   swarmnet.MAC
	Own   []netip.Addr // the node's own addresses on the link, at most one of each family
}

// Equal reports whether two rows are the same.
func (r Row) Equal(o Row) bool {
	return r.State == o.State && r.Term == o.Term && r.To == o.To && r.MAC == o.MAC && slices.Equal(r.Own, o.Own)
}

// Encode returns the value of the row, or nil if there is none.
func (r Row) Encode() []byte {
	if r.State == None {
		return nil
	}
	m := &pb.GossipFloating{State: pb.GossipFloatingState(r.State), Term: r.Term, To: string(r.To), Mac: r.MAC[:]}
	for _, a := range r.Own {
		m.Own = append(m.Own, a.AsSlice())
	}
	out, _ := proto.Marshal(m) // ids are valid UTF-8
	return out
}

// DecodeRows parses the rows of the other nodes. It leaves out those that it does not understand.
func DecodeRows(values map[swarmnet.NodeID][]byte, self swarmnet.NodeID) map[swarmnet.NodeID]Row {
	rows := make(map[swarmnet.NodeID]Row, len(values))
	for id, value := range values {
		var m pb.GossipFloating
		if id == self || proto.Unmarshal(value, &m) != nil || len(m.GetMac()) != len(swarmnet.MAC{}) ||
			m.GetState() < pb.GossipFloatingState(Holding) || m.GetState() > pb.GossipFloatingState(Released) {
			continue
		}
		r := Row{State: State(m.GetState()), Term: m.GetTerm(), To: swarmnet.NodeID(m.GetTo())}
		r.MAC = swarmnet.MAC(m.GetMac())
		for _, b := range m.GetOwn() {
			if a, ok := netip.AddrFromSlice(b); ok {
				r.Own = append(r.Own, a)
			}
		}
		rows[id] = r
	}
	return rows
}
