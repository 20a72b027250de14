package floating

import (
	"net/netip"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// State is a node's part in an address.
type State uint8

const (
	None     State = iota // the node has no row, or only a claim
	Holding               // it answers for the address
	Offering              // it does so until another node takes the address
	Released              // it has held the address, and may still carry connections
)

// Holds reports whether the node answers for the address.
func (s State) Holds() bool { return s == Holding || s == Offering }

// Row is what a node publishes about an address by gossip.
type Row struct {
	State State
	Term  uint64       // above those of all earlier holders that the node knows
	To    model.NodeID // the only node that may take an offer; empty: any
	MAC   model.MAC
	Own   []netip.Addr // the node's own addresses on the link, at most one of each family
	// Claims is set if the node asks for the address. Only holders and claimants have the other fields.
	Claims  bool
	Contact Contact
	Fitness Fitness
}

// Equal reports whether two rows are the same.
func (r Row) Equal(o Row) bool {
	sameAddrs := slices.Equal(r.Own, o.Own)
	r.Own, o.Own = nil, nil
	return sameAddrs && ordered.EqualFields(&r, &o)
}

// Encode returns the value of the row, or nil if there is none.
func (r Row) Encode() []byte {
	if r.State == None && !r.Claims {
		return nil
	}
	m := &pb.GossipFloating{State: pb.GossipFloatingState(r.State), Term: r.Term, To: string(r.To), Mac: r.MAC[:]}
	m.Claims, m.Contact = r.Claims, uint32(r.Contact)
	if f := r.Fitness; f.Known {
		m.Fitness = &pb.GossipFitness{
			Ports: int32(f.Ports), Faults: uint32(f.Faults), Leaving: f.Leaving, NoSession: f.NoSession,
		}
	}
	for _, a := range r.Own {
		m.Own = append(m.Own, a.AsSlice())
	}
	out, _ := proto.Marshal(m) // ids are valid UTF-8
	return out
}

// DecodeRows parses the rows of the other nodes. It leaves out those that it does not understand.
func DecodeRows(values map[model.NodeID][]byte, self model.NodeID) map[model.NodeID]Row {
	rows := make(map[model.NodeID]Row, len(values))
	for id, value := range values {
		var m pb.GossipFloating
		if id == self || proto.Unmarshal(value, &m) != nil || len(m.GetMac()) != len(model.MAC{}) ||
			m.GetState() == 0 && !m.GetClaims() || uint32(m.GetState()) > uint32(Released) {
			continue
		}
		r := Row{State: State(m.GetState()), Term: m.GetTerm(), To: model.NodeID(m.GetTo())}
		r.MAC, r.Claims, r.Contact = model.MAC(m.GetMac()), m.GetClaims(), Contact(m.GetContact())
		if f := m.GetFitness(); f != nil {
			r.Fitness = Fitness{true, int(f.GetPorts()), Faults(f.GetFaults()), f.GetLeaving(), f.GetNoSession()}
		}
		for _, b := range m.GetOwn() {
			if a, ok := netip.AddrFromSlice(b); ok {
				r.Own = append(r.Own, a)
			}
		}
		rows[id] = r
	}
	return rows
}
