package member

import "github.com/swarmnet/swarmnet/overlay/gossip"

const (
	// maxPacket is the maximum size of a message that is sent as one packet. With encryption, label, checksum and
	// headers, the packet is still below 1,280 octets, which every path supports (RFC 8200 section 5). So gossip
	// works on paths that drop larger packets.
	maxPacket = 1100
	// maxBurst is the most packets into which a message is divided. The receiver's socket must hold several bursts.
	maxBurst = 32
	// The most octets that the encoding adds to a sender's id, to a batch with its signature, and to a head's owner.
	fromOverhead, batchOverhead, headOverhead = 2, 9, 39
	pageSizeOverhead                          = 4
)

// packets divides a message into parts that fit into a packet, because a TCP connection costs a further round trip,
// and hangs if the peer is gone. The last part may be larger. Packets can overtake each other, so the batches of one
// owner stay together.
func packets(m gossip.Message) []gossip.Message {
	if m.Complete != 0 || m.Root != 0 || len(m.Buckets) > 0 || m.Page {
		return []gossip.Message{m}
	}
	room := maxPacket - fromOverhead - len(m.From) - pageSizeOverhead
	var parts []gossip.Message
	free := 0
	partFor := func(size int) *gossip.Message {
		if size > free {
			parts, free = append(parts, gossip.Message{From: m.From}), room
		}
		free -= size
		return &parts[len(parts)-1]
	}
	var large []*gossip.Signed
	for rest := m.Batches; len(rest) > 0; {
		n, size := 0, 0
		for ; n < len(rest) && rest[n].Batch.Owner == rest[0].Batch.Owner; n++ {
			size += len(rest[n].Payload) + len(rest[n].Signature) + batchOverhead
		}
		if size > room {
			large = append(large, rest[:n]...)
		} else {
			p := partFor(size)
			p.Batches = append(p.Batches, rest[:n]...)
		}
		rest = rest[n:]
	}
	for _, h := range m.Heads {
		p := partFor(len(h.Owner) + headOverhead)
		p.Heads = append(p.Heads, h)
	}
	for _, h := range m.Pulls {
		p := partFor(len(h.Owner) + headOverhead)
		p.Pulls, p.PageSize = append(p.Pulls, h), m.PageSize
	}
	if len(parts) > maxBurst {
		return []gossip.Message{m}
	}
	if len(large) > 0 {
		parts = append(parts, gossip.Message{From: m.From, Batches: large})
	}
	return parts
}
