package gossip

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A node that has just started lacks too much for one message, above all the cluster's tables. It gets an offer instead:
// the sender's heads, without batches. It then downloads the batches in pages: see download.go.

// Sizes in bytes. A page ends with the batch that reaches its size.
const (
	// minPage is also the size from which missing batches are offered, and not sent.
	minPage, maxPage = 8 << 10, 256 << 10
	// offerOnly is the page size of a pull outside a download. Such pulls may go to several peers.
	offerOnly = 1
)

// gap has the batches of an owner that a peer lacks.
type gap struct {
	owner   model.NodeID
	batches []*Signed
}

// answer adds the batches after a peer's heads to the reply. If they are too many for that, or if the peer is
// downloading, it returns an offer or pages instead.
func (s *Speaker) answer(peer model.NodeID, heads []OwnerHead, pageSize int, reply *Message) []Out {
	var gaps []gap
	for _, h := range heads {
		gaps = append(gaps, gap{h.Owner, s.Since(h.Owner, h.Head)})
	}
	switch isDownloading := pageSize >= minPage; {
	case isDownloading:
		return []Out{{To: peer, Msg: s.page(gaps, pageSize)}}
	case needDownload(gaps...):
		return []Out{{To: peer, Msg: s.page(gaps, 0)}}
	}
	for _, g := range gaps {
		reply.Batches = append(reply.Batches, g.batches...)
	}
	return nil
}

func needDownload(gaps ...gap) bool {
	size := 0
	for _, g := range gaps {
		for _, b := range g.batches {
			size += len(b.Payload)
			if size >= minPage {
				return true
			}
		}
	}
	return false
}

// page returns a message with the first batches of some gaps, and the heads of all their owners. Size 0 gives an offer.
func (s *Speaker) page(gaps []gap, size int) Message {
	// The states of endpoints must not wait for the tables.
	slices.SortStableFunc(gaps, func(a, b gap) int { return cmp.Compare(len(a.batches), len(b.batches)) })
	m := Message{From: s.opt.Self, Page: true}
	for _, g := range gaps {
		m.Heads = append(m.Heads, OwnerHead{Owner: g.owner, Head: s.Head(g.owner)})
		for _, b := range g.batches {
			if size <= 0 {
				break
			}
			m.Batches = append(m.Batches, b)
			size -= len(b.Payload)
		}
	}
	return m
}
