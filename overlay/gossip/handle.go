package gossip

import (
	"errors"

	"github.com/swarmnet/swarmnet/model"
)

// Handle processes a message and returns the messages to send. If parts of the message are invalid, it returns an
// error, but still processes the other parts.
func (s *Speaker) Handle(m Message) ([]Out, error) {
	var reply Message
	var out []Out
	err := s.takeBatches(m, &reply)
	if m.Page {
		out = s.takePage(m)
	} else {
		out = s.compareHeads(m, &reply)
	}
	if len(m.Pulls) > 0 {
		out = append(out, s.answer(m.From, m.Pulls, m.PageSize, &reply)...)
	}
	if m.Root != 0 && m.Root != s.root() {
		d := s.digest
		reply.Buckets = d.Buckets[:]
	}
	if len(m.Buckets) > 0 {
		reply.Complete = s.digest.differ(m.Buckets)
		reply.Heads = append(reply.Heads, s.Heads(reply.Complete)...)
	}
	if !reply.empty() {
		out = append(out, s.toAll([]model.NodeID{m.From}, reply)...)
	}
	if m.From == s.opt.Self {
		out = nil
	}
	return append(append(out, s.relayNow()...), s.Publish()...), err
}

func (m *Message) empty() bool {
	return len(m.Batches)+len(m.Heads)+len(m.Pulls)+len(m.Buckets) == 0 && m.Root == 0 && m.Complete == 0
}

func (s *Speaker) takeBatches(m Message, reply *Message) error {
	var errs []error
	for _, b := range m.Batches {
		result, err := s.Receive(b)
		switch {
		case err != nil:
			errs = append(errs, err)
		case result == Applied:
			delete(s.pulled, b.Batch.Owner)
			if !m.Page { // other nodes download these batches themselves
				s.announceHead(b.Batch.Owner)
				s.queueRelay(b)
			}
		case result == Gap && !m.Page:
			s.pull(b.Batch.Owner, m.From, reply)
		}
	}
	return errors.Join(errs...)
}

// compareHeads pulls the owners for which the sender is ahead, and sends or offers the batches for which it is behind.
func (s *Speaker) compareHeads(m Message, reply *Message) []Out {
	var behind []OwnerHead
	var named map[model.NodeID]bool
	if m.Complete != 0 {
		named = make(map[model.NodeID]bool, len(m.Heads))
	}
	for _, h := range m.Heads {
		if named != nil {
			named[h.Owner] = true
		}
		switch h.Head.Compare(s.Head(h.Owner)) {
		case 1:
			if s.Knows(h.Owner) {
				s.pull(h.Owner, m.From, reply)
			}
		case -1:
			behind = append(behind, h)
		}
	}
	offers := s.answer(m.From, behind, offerOnly, reply)
	if m.Complete == 0 {
		return offers
	}
	// The sender may not have these owners. If it knows them, it pulls them.
	for _, h := range s.Heads(m.Complete) {
		if !named[h.Owner] {
			reply.Heads = append(reply.Heads, h)
		}
	}
	return offers
}

// pull adds a request for the missing batches of an owner to the reply to peer, unless they are on their way.
func (s *Speaker) pull(owner, peer model.NodeID, reply *Message) {
	last, pulled := s.pulled[owner]
	justPulled := pulled && s.tick-last.sentAt < pullRetryTicks
	if justPulled || s.download.wants(owner) {
		return
	}
	reply.PageSize = offerOnly
	s.pulled[owner] = sentRequest{peer: peer, sentAt: s.tick}
	reply.Pulls = append(reply.Pulls, OwnerHead{Owner: owner, Head: s.Head(owner)})
}
