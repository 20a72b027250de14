package gossip

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	swarmnetv1 "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Message is a message between two members. Empty fields have no meaning. The receiver processes the batches first.
type Message struct {
	From    model.NodeID
	Batches []*Signed
	// Heads has the sender's stored heads. The receiver pulls the batches that it lacks, and sends those that the
	// sender lacks.
	Heads []OwnerHead
	// Complete is a bit set of buckets for which Heads has all owners. The receiver replies with heads that are
	// missing there.
	Complete uint64
	// Pulls requests all batches of the owners after these heads.
	Pulls []OwnerHead
	// PageSize is the approximate number of bytes that the answer to Pulls should have: see pages.go.
	PageSize int
	// Page marks a page of a download, or without batches an offer. The receiver can download the rest, up to Heads. A
	// page must arrive as one message.
	Page bool
	// Root is the hash of the sender's digest. If the receiver's differs, it replies with its Buckets. 0 means that
	// there is none.
	Root uint64
	// Buckets is the sender's digest. The receiver replies with its heads in the buckets that differ.
	Buckets []uint64
	// Ping asks for a message with Pong. Both belong to the membership, so a Speaker ignores them.
	Ping, Pong bool
}

// Encode returns the encoded message.
func (m Message) Encode() ([]byte, error) {
	p := &swarmnetv1.GossipMessage{
		From: string(m.From), Heads: headsToProto(m.Heads), Complete: m.Complete, Pulls: headsToProto(m.Pulls), Root: m.Root, Buckets: m.Buckets,
		PageSize: uint32(m.PageSize), Page: m.Page, Ping: m.Ping, Pong: m.Pong,
	}
	for _, b := range m.Batches {
		p.Batches = append(p.Batches, &swarmnetv1.GossipSigned{Batch: b.Payload, Signature: b.Signature})
	}
	return proto.Marshal(p)
}

// DecodeMessage decodes a message. The result does not refer to raw. If one batch is malformed, the whole message is
// refused, because its sender should only relay batches that it has checked.
func DecodeMessage(raw []byte) (Message, error) {
	var p swarmnetv1.GossipMessage
	if err := proto.Unmarshal(raw, &p); err != nil {
		return Message{}, fmt.Errorf("gossip message: %w", err)
	}
	m := Message{
		From: model.NodeID(p.GetFrom()), Heads: headsFromProto(p.GetHeads()), Complete: p.GetComplete(),
		Pulls: headsFromProto(p.GetPulls()), Root: p.GetRoot(), Buckets: p.GetBuckets(),
		PageSize: int(min(p.GetPageSize(), maxPage)), Page: p.GetPage(), Ping: p.GetPing(), Pong: p.GetPong(),
	}
	if n := len(m.Buckets); n != 0 && n != buckets {
		return Message{}, fmt.Errorf("gossip message from %.64q: %d digest buckets instead of %d", m.From, n, buckets)
	}
	for _, b := range p.GetBatches() {
		s, err := ParseSigned(b.GetBatch(), b.GetSignature())
		if err != nil {
			return Message{}, fmt.Errorf("gossip message from %.64q: %w", m.From, err)
		}
		m.Batches = append(m.Batches, s)
	}
	return m, nil
}

func headsToProto(hs []OwnerHead) []*swarmnetv1.GossipHead {
	var out []*swarmnetv1.GossipHead
	for _, h := range hs {
		out = append(out, &swarmnetv1.GossipHead{Owner: string(h.Owner), Version: versionToProto(h.Head.Version), Sequence: h.Head.Seq})
	}
	return out
}

func headsFromProto(hs []*swarmnetv1.GossipHead) []OwnerHead {
	var out []OwnerHead
	for _, h := range hs {
		out = append(out, OwnerHead{Owner: model.NodeID(h.GetOwner()), Head: Head{Version: versionFromProto(h.GetVersion()), Seq: h.GetSequence()}})
	}
	return out
}
