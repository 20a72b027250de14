package gossip

import (
	"math/rand/v2"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Parameters of the dissemination.
const (
	// smallCluster is the maximum number of peers for which an owner sends new rows to all of them.
	smallCluster = 16
	// fanout is the number of random peers that otherwise get new rows, and heads at every tick.
	fanout = 4
	// atOnce is how often between two ticks a node of a large cluster publishes without delay, and how often it relays
	// so. More changes wait for the tick, so that they share signatures and messages.
	atOnce = 2
	// headTicks has a bit for each coming tick at which a new head is sent: the second, fourth and eighth. At the
	// first, nodes would pull batches that are still on their way. At the last, a lost pull can be repeated.
	headTicks = 1<<1 | 1<<3 | 1<<7
	// greetings is the average number of nodes in a large cluster that greet a peer which appears.
	greetings = 8
	// pullRetryTicks is the number of ticks after which a further head or batch may cause another pull.
	pullRetryTicks = 4
	// maxMessage is the approximate maximum size of the batches in a message, and of those that wait to be relayed.
	maxMessage = 256 << 10
	// maxRelayed is the size from which a batch is only pulled. Each node then gets it once, instead of fanout times.
	maxRelayed = 16 << 10
)

// Out is a message to send.
type Out struct {
	To  model.NodeID
	Msg Message
}

// Speaker decides which messages a member sends to which peers: new batches at once, their heads for a few ticks
// after that, pulls of missing batches, and repair by digests. Any message may be lost. Like Table, it has no
// goroutines or timers. Its caller calls Tick every 100 ms unless Quiet returns true, Repair every 5 s, and Greet
// when a peer appears. It then sends the messages that each call returns.
type Speaker struct {
	*Table
	rnd                *rand.Rand
	peers              []model.NodeID // reachable peers, sorted
	tick               uint64
	announced          []*chain  // owners with new heads
	relay              []*Signed // accepted batches that wait to be relayed
	relayBytes         int
	published, relayed int            // since the last tick; see atOnce
	pulled             repeatSchedule // by owner, until one of its batches arrives
	greeted            repeatSchedule // by peer

	download    *download // nil if there is none
	pageTimeout uint64    // ticks; 0 before the first page
}

// NewSpeaker returns the speaker of a table. rnd selects peers.
func NewSpeaker(t *Table, rnd *rand.Rand) *Speaker {
	return &Speaker{Table: t, rnd: rnd, pulled: repeatSchedule{}, greeted: repeatSchedule{}}
}

// SetPeers sets the members that can be reached.
func (s *Speaker) SetPeers(peers []model.NodeID) {
	s.peers = slices.Clone(peers)
	slices.Sort(s.peers)
	s.peers = slices.DeleteFunc(slices.Compact(s.peers), func(p model.NodeID) bool { return p == s.opt.Self })
}

// SetPeer adds one member to those that can be reached, or removes it.
func (s *Speaker) SetPeer(peer model.NodeID, reachable bool) {
	switch i, had := slices.BinarySearch(s.peers, peer); {
	case reachable && !had && peer != s.opt.Self:
		s.peers = slices.Insert(s.peers, i, peer)
	case !reachable && had:
		s.peers = slices.Delete(s.peers, i, i+1)
		s.dropDownloadFrom(peer)
	}
}

func (s *Speaker) large() bool { return len(s.peers) > smallCluster }

// Publish flushes this node's rows and returns messages with their changes, or with an offer of large tables. In a large
// cluster, it leaves frequent changes to the next Tick.
func (s *Speaker) Publish() []Out {
	if s.large() && s.published >= atOnce {
		return nil
	}
	b := s.Flush()
	if b == nil {
		return nil
	}
	s.published++
	s.announceHead(s.opt.Self)
	to := s.peers
	if s.large() {
		to = s.randomPeers(2 * fanout) // if the first messages are lost, all nodes wait
	}
	if isOnlyBatch := b.Batch.head() == s.Head(s.opt.Self); !isOnlyBatch {
		return s.toAll(to, s.page([]gap{{owner: s.opt.Self}}, 0))
	}
	return s.toAll(to, Message{Batches: []*Signed{b}})
}

// Tick sends new heads again and, in large clusters, the batches that wait. A node that has missed a batch pulls it.
// Tick also repeats this node's recent pulls and greetings.
func (s *Speaker) Tick() []Out {
	s.tick++
	s.published, s.relayed = 0, 0
	m := Message{Batches: s.takeRelay()}
	s.announced = slices.DeleteFunc(s.announced, func(c *chain) bool {
		if c.announce&1 != 0 {
			m.Heads = append(m.Heads, OwnerHead{Owner: c.owner, Head: c.head})
		}
		c.announce >>= 1
		return c.announce == 0
	})
	out := append(s.Publish(), s.repeatRequests()...)
	if m.empty() {
		return out
	}
	return append(out, s.toAll(s.randomPeers(fanout), m)...)
}

// Quiet reports whether Tick would do nothing. Then Tick need not be called until another method has been.
func (s *Speaker) Quiet() bool {
	return len(s.announced)+len(s.pulled)+len(s.greeted) == 0 && s.download == nil
}

// announceHead sends the owner's head at some ticks. Every node that has the head does so, and thus each node gets it
// equally often in a cluster of any size.
func (s *Speaker) announceHead(owner model.NodeID) {
	c := s.chains[owner]
	if c.announce == 0 {
		s.announced = append(s.announced, c)
	}
	c.announce |= headTicks
}

// queueRelay keeps an accepted batch for other nodes. A node that catches up accepts more than it relays: the others
// have those batches already, or pull them.
func (s *Speaker) queueRelay(b *Signed) {
	if s.large() && s.relayBytes < maxMessage && len(b.Payload) < maxRelayed {
		s.relay, s.relayBytes = append(s.relay, b), s.relayBytes+len(b.Payload)
	}
}

// relayNow returns messages with the batches that wait, unless they must wait for the tick.
func (s *Speaker) relayNow() []Out {
	if len(s.relay) == 0 || s.relayed >= atOnce {
		return nil
	}
	s.relayed++
	return s.toAll(s.randomPeers(fanout), Message{Batches: s.takeRelay()})
}

// takeRelay returns the batches that wait, with those of one owner together.
func (s *Speaker) takeRelay() []*Signed {
	batches := s.relay
	s.relay, s.relayBytes = nil, 0
	slices.SortFunc(batches, func(a, b *Signed) int {
		if c := compareID(a.Batch.Owner, b.Batch.Owner); c != 0 {
			return c
		}
		return a.Batch.head().Compare(b.Batch.head())
	})
	return batches
}

// Repair compares digests with a random peer.
func (s *Speaker) Repair() []Out { return s.toAll(s.randomPeers(1), Message{Root: s.root()}) }

// Greet compares digests with a peer that has just appeared. In a large cluster only a few nodes do, because each of
// them would offer the peer the same batches.
func (s *Speaker) Greet(peer model.NodeID) []Out {
	if s.large() && s.rnd.IntN(len(s.peers)) >= greetings {
		return nil
	}
	s.greeted[peer] = sentRequest{peer: peer, sentAt: s.tick}
	return s.toAll([]model.NodeID{peer}, Message{Root: s.root()})
}

// root is never 0, because 0 means that a message has no root.
func (s *Speaker) root() uint64 { return s.digest.Root() | 1 }

// randomPeers returns up to n random peers.
func (s *Speaker) randomPeers(n int) []model.NodeID {
	if n >= len(s.peers) {
		return s.peers
	}
	out := make([]model.NodeID, 0, n)
	for len(out) < n {
		if p := s.peers[s.rnd.IntN(len(s.peers))]; !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out
}

// toAll sends a message to several peers. If its batches are too large, it is split.
func (s *Speaker) toAll(to []model.NodeID, m Message) []Out {
	m.From = s.opt.Self
	var out []Out
	for _, part := range split(m) {
		for _, p := range to {
			out = append(out, Out{To: p, Msg: part})
		}
	}
	return out
}

func split(m Message) []Message {
	var parts []Message
	size, first := 0, 0
	for i, b := range m.Batches {
		size += len(b.Payload)
		if size > maxMessage && i > first {
			parts = append(parts, Message{From: m.From, Batches: m.Batches[first:i]})
			size, first = len(b.Payload), i
		}
	}
	m.Batches = m.Batches[first:] // the other fields are in the message with the last batches
	return append(parts, m)
}
