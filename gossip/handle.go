package gossip

import (
	"errors"

	"github.com/swarmnet/swarmnet"
)

// Handle processes a message and returns the messages to send. If parts of the message are invalid, it returns an
// error, but still processes the other parts.
func (s *Speaker) Handle(m Message) ([]Out, error) {
	var reply Message
	err := s.takeBatches(m, &reply)
	s.compareHeads(m, &reply)
	for _, p := range m.Pulls {
		reply.Batches = append(reply.Batches, s.Since(p.Owner, p.Head)...)
	}
	if m.Root != 0 && m.Root != s.root() {
		d := s.digest
		reply.Buckets = d.Buckets[:]
	}
	if len(m.Buckets) > 0 {
		reply.Complete = s.digest.differ(m.Buckets)
		reply.Heads = append(reply.Heads, s.Heads(reply.Complete)...)
	}
	var out []Out
	if !reply.empty() && m.From != s.opt.Self {
		out = s.toAll([]swarmnet.NodeID{m.From}, reply)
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
			s.announceHead(b.Batch.Owner)
			s.queueRelay(b)
		case result == Gap:
			s.pull(b.Batch.Owner, m.From, reply)
		}
	}
	return errors.Join(errs...)
}

// compareHeads pulls the owners for which the sender is ahead, and sends heads for which it is behind.
func (s *Speaker) compareHeads(m Message, reply *Message) {
	var named map[swarmnet.NodeID]bool
	if m.Complete != 0 {
		named = make(map[swarmnet.NodeID]bool, len(m.Heads))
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
			reply.Batches = append(reply.Batches, s.Since(h.Owner, h.Head)...)
		}
	}
	if m.Complete == 0 {
		return
	}
	// The sender may not have these owners. If it knows them, it pulls them.
	for _, h := range s.Heads(m.Complete) {
		if !named[h.Owner] {
			reply.Heads = append(reply.Heads, h)
		}
	}
}

// pull adds a request for the missing batches of an owner to the reply to peer, unless it sent one a moment ago.
func (s *Speaker) pull(owner, peer swarmnet.NodeID, reply *Message) {
	if last, ok := s.pulled[owner]; ok && s.tick-last.sentAt < pullRetryTicks {
		return
	}
	s.pulled[owner] = sentRequest{peer: peer, sentAt: s.tick}
	reply.Pulls = append(reply.Pulls, OwnerHead{Owner: owner, Head: s.Head(owner)})
}
