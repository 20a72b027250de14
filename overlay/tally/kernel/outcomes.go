package kernel

import (
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/overlay/tally"
)

// A sandbox also counts the handshakes of its own TCP connections: its SYNs, and the two replies that they can get. All
// are seen outside its load balancer, so they have the address of the chosen task.

// handshake adds a chain that counts segments by the server's address and port.
func (b builder) handshake(name string) string {
	var rules []nft.Rule
	for _, f := range families {
		set := b.set(name+f.suffix, maxAddresses, tally.Window, nft.Concat(nft.TypeProto, nft.TypePort, f.addr))
		count := nft.Count(set, nft.FieldProto, nft.FieldSourcePort, nft.FieldSaddr(f.v6))
		if name == syns {
			count = nft.Count(set, nft.FieldProto, nft.FieldPort, nft.FieldDaddr(f.v6))
		}
		rules = append(rules, rule(nft.NFProto(f.v6), count, nft.Return()))
	}
	return b.chain(name, append(rules, b.countLost())...)
}

// countSYNs returns the jump for outgoing SYNs.
func (b builder) countSYNs() nft.Part { return nft.JumpChain(b.handshake(syns)) }

// countReplies returns the verdict for incoming packets that may answer a SYN.
func (b builder) countReplies() nft.Part {
	return nft.GotoChain(b.chain("replies",
		rule(nft.TCPAccepts(), nft.GotoChain(b.handshake(accepts))),
		rule(nft.TCPRefuses(), nft.GotoChain(b.handshake(resets)))))
}
