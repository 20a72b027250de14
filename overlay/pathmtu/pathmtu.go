// Package pathmtu measures the path MTU between nodes, on the path of VXLAN packets. A path may drop large packets
// without an error. So packets of different sizes are sent and replies counted, as in RFC 8899 for other protocols.
// The package is pure: it decides which sizes to try. Package overlay/pathmtu/kernel sends the packets. All sizes are those
// of the outer IP packet, in octets.
package pathmtu

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Least is the size that is assumed to arrive: the minimum for IPv4 hosts (RFC 791) plus the outer headers of either
// family.
const Least = 576 + 70

// ErrSilent means that there is no reply even to small packets. So the path MTU is unknown.
var ErrSilent = errors.New("no reply to any packet, not even to small ones")

// Peer is another node, with its address on the ingress network.
type Peer struct {
	Node model.NodeID
	VTEP netip.Addr
	MAC  model.MAC
	Addr netip.Addr
	// Index gives the node its address in the tunnel of encrypted networks.
	Index uint16
	// OutboundOnly is set if its VTEP is only valid on its own LAN.
	OutboundOnly bool
	// RoundTrip is the round trip that its line may add.
	RoundTrip time.Duration
}

// Peers returns the nodes that set.Self can probe, ordered by id.
func Peers(set model.AssignmentSet) []Peer {
	self := set.Nodes[set.Self]
	if _, ok := PeerOf(self); !ok {
		return nil
	}
	var out []Peer
	for id, n := range set.Nodes {
		p, ok := PeerOf(n)
		if ok && id != set.Self && p.VTEP.Is4() == self.Description.VTEP.Unmap().Is4() {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b Peer) int { return cmp.Compare(a.Node, b.Node) })
	return out
}

// PeerOf returns the Peer of a node. ok is false if the node cannot be probed, because it has no VTEP or no IPv4
// address on the ingress network.
func PeerOf(n model.Node) (p Peer, ok bool) {
	p = Peer{Node: n.ID, VTEP: n.Description.VTEP.Unmap(), MAC: n.IngressMAC(), Addr: n.IngressAddr(false)}
	p.Index = n.Index
	p.OutboundOnly = n.Description.OutboundOnly
	p.RoundTrip = n.Description.ExpectedRoundTrip()
	return p, p.VTEP.IsValid() && p.Addr.IsValid()
}

// atOnce is the number of sizes to try at the same time, in addition to one that is known to arrive.
const atOnce = 15

// Search returns the largest size up to most that arrives. answered sends packets of the given sizes and returns the
// largest one with a reply, or 0. last is the previous result, or 0.
func Search(most, last int, answered func(sizes []int) (int, error)) (int, error) {
	if most <= Least {
		return most, nil
	}
	first := []int{Least, most}
	if last > Least && last < most {
		first = []int{Least, last, most}
	}
	arrives, err := try(first, answered)
	if err != nil {
		return 0, err
	}
	if arrives == most || arrives == last {
		return arrives, nil
	}
	lost := most
	if last > arrives && last < most {
		lost = last
	}
	return between(arrives, lost, answered)
}

// between narrows the result between a size that arrives and one that is lost.
func between(arrives, lost int, answered func([]int) (int, error)) (int, error) {
	for lost-arrives > 1 {
		sizes := spread(arrives, lost)
		got, err := try(sizes, answered)
		if err != nil {
			return 0, err
		}
		i := slices.Index(sizes, got)
		if i < 0 {
			return 0, errors.New("a size was answered that was not sent")
		}
		arrives = got
		if i+1 < len(sizes) {
			lost = sizes[i+1]
		}
	}
	return arrives, nil
}

func try(sizes []int, answered func([]int) (int, error)) (int, error) {
	got, err := answered(sizes)
	if err == nil && got == 0 {
		err = ErrSilent
	}
	return got, err
}

// spread returns ascending sizes, from arrives (included) to lost (excluded).
func spread(arrives, lost int) []int {
	n := min(atOnce, lost-arrives-1)
	out := []int{arrives}
	for i := 1; i <= n; i++ {
		out = append(out, arrives+i*(lost-arrives)/(n+1))
	}
	return out
}
