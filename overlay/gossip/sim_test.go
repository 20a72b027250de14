package gossip

import (
	"container/heap"
	"crypto/ed25519"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// sim runs speakers in virtual time, over a network that drops, delays and duplicates messages and can be
// partitioned. All randomness comes from the seed, so a run can be repeated.
type sim struct {
	rnd    *rand.Rand
	now    time.Duration
	queue  events
	serial uint64
	nodes  []*simNode
	index  map[model.NodeID]int
	keys   map[model.NodeID]ed25519.PublicKey
	trace  uint64 // hash of all deliveries
	sent   int
	drop   float64
	dup    float64
	delay  time.Duration // maximum
	// refusals is set if nodes are expected to refuse batches.
	refusals bool
	// transit replaces the random delay if it is set. handled is called after each delivery.
	transit func(Message) time.Duration
	handled func(*simNode, Message)
}

type simNode struct {
	id    model.NodeID
	side  int // side of the partition
	start uint64
	truth map[RowKey][]byte
	sp    *Speaker
}

type event struct {
	at     time.Duration
	serial uint64
	do     func()
}

type events []event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].serial < e[j].serial
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	old := *e
	last := old[len(old)-1]
	*e = old[:len(old)-1]
	return last
}

// checksum replaces Ed25519, which would take most of the simulation's time.
func checksum(message []byte) []byte {
	h := fnv.New64a()
	h.Write(message)
	return h.Sum(nil)
}

func newSim(seed uint64, n int) *sim {
	s := &sim{rnd: rand.New(rand.NewPCG(seed, 1)), index: map[model.NodeID]int{}, keys: map[model.NodeID]ed25519.PublicKey{}, delay: 20 * time.Millisecond}
	for i := range n {
		id := model.NodeID(fmt.Sprintf("n%04d", i))
		s.index[id], s.keys[id] = i, nil
		s.nodes = append(s.nodes, &simNode{id: id, truth: map[RowKey][]byte{}})
	}
	for _, nd := range s.nodes {
		s.boot(nd, 1000)
		s.every(100*time.Millisecond, func() {
			if !nd.sp.Quiet() {
				s.send(nd, nd.sp.Tick())
			}
		})
		s.every(5*time.Second, func() { s.send(nd, nd.sp.Repair()) })
	}
	return s
}

// boot starts a node without state. Its agent publishes the endpoints that it finds running.
func (s *sim) boot(nd *simNode, start uint64) {
	nd.start = start<<32 | uint64(s.rnd.Uint32()) // practically unique, like a time in nanoseconds
	t := NewTable(Options{Cluster: "c", Self: nd.id, Sign: checksum, Verify: func(_ ed25519.PublicKey, m, sig []byte) bool { return string(checksum(m)) == string(sig) }})
	t.SetOwners(s.keys)
	t.Follow(nil)
	nd.sp = NewSpeaker(t, s.rnd)
	nd.sp.Restart(Version{Epoch: 1, Start: nd.start})
	for _, k := range slices.SortedFunc(maps.Keys(nd.truth), RowKey.compare) {
		if err := nd.sp.Put(k, nd.truth[k]); err != nil {
			panic(err)
		}
	}
	s.membership(nd)
	s.send(nd, nd.sp.Publish())
	s.send(nd, nd.sp.Repair())
}

// membership sets the nodes that a node can reach, like memberlist.
func (s *sim) membership(nd *simNode) {
	var peers []model.NodeID
	for _, o := range s.nodes {
		if o.side == nd.side {
			peers = append(peers, o.id)
		}
	}
	nd.sp.SetPeers(peers)
}

func (s *sim) after(d time.Duration, do func()) {
	s.serial++
	heap.Push(&s.queue, event{at: s.now + d, serial: s.serial, do: do})
}

func (s *sim) every(d time.Duration, do func()) {
	var again func()
	again = func() { do(); s.after(d, again) }
	s.after(time.Duration(s.rnd.Int64N(int64(d))), again)
}

func (s *sim) send(from *simNode, outs []Out) {
	for _, o := range outs {
		to := s.nodes[s.index[o.To]]
		for copies := 1 + b2i(s.rnd.Float64() < s.dup); copies > 0; copies-- {
			if s.rnd.Float64() < s.drop || from.side != to.side {
				continue
			}
			s.sent++
			delay := time.Duration(s.rnd.Int64N(int64(s.delay)))
			if s.transit != nil {
				delay = s.transit(o.Msg)
			}
			s.after(delay, func() { s.deliver(to, o.Msg) })
		}
	}
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (s *sim) deliver(to *simNode, m Message) {
	if s.nodes[s.index[m.From]].side != to.side {
		return
	}
	h := fnv.New64a()
	var b [8]byte
	for _, v := range []uint64{s.trace, uint64(s.now), uint64(s.index[m.From]), uint64(s.index[to.id]), uint64(len(m.Batches)), uint64(len(m.Heads)), m.Root, m.Complete} {
		binary.LittleEndian.PutUint64(b[:], v)
		h.Write(b[:])
	}
	s.trace = h.Sum64()
	outs, err := to.sp.Handle(m)
	if err != nil && !s.refusals {
		panic(err)
	}
	if s.handled != nil {
		s.handled(to, m)
	}
	s.send(to, outs)
}

func (s *sim) run(d time.Duration) {
	for end := s.now + d; len(s.queue) > 0 && s.queue[0].at <= end; {
		e := heap.Pop(&s.queue).(event)
		s.now = e.at
		e.do()
	}
}

// change makes a random change on a random node.
func (s *sim) change() {
	nd := s.nodes[s.rnd.IntN(len(s.nodes))]
	k := EndpointKey("net", model.EndpointID(fmt.Sprintf("%s-%d", nd.id, s.rnd.IntN(8))))
	switch p := s.rnd.Float64(); {
	case p < 0.6:
		nd.truth[k] = EncodeEndpoint(EndpointState(1 + s.rnd.IntN(3)))
		if err := nd.sp.Put(k, nd.truth[k]); err != nil {
			panic(err)
		}
	case p < 0.95:
		delete(nd.truth, k)
		nd.sp.Delete(k)
	case p < 0.98:
		s.boot(nd, nd.start>>32+1)
	default: // the clock was set back while the node was off, so only the rows on other nodes distinguish the starts
		s.boot(nd, nd.start>>32-1)
	}
	s.send(nd, nd.sp.Publish())
}

// split partitions the network. Members notice it a while later.
func (s *sim) split(sides int) {
	for _, nd := range s.nodes {
		nd.side = 0
		if sides > 1 {
			nd.side = s.rnd.IntN(sides)
		}
	}
	for _, nd := range s.nodes {
		s.after(3*time.Second, func() { s.membership(nd) })
	}
}

// disagreement returns the name of a node whose state of an owner is wrong.
func (s *sim) disagreement() string {
	for _, nd := range s.nodes {
		for _, o := range s.nodes {
			if got := nd.sp.Rows(o.id); !maps.EqualFunc(got, o.truth, func(a, b []byte) bool { return string(a) == string(b) }) {
				return fmt.Sprintf("%s holds %d rows of %s at %s, not the owner's %d at %s", nd.id, len(got), o.id, nd.sp.Head(o.id), len(o.truth), o.sp.Head(o.id))
			}
		}
	}
	return ""
}

// storm changes rows during faults, partitions and merges. It returns the simulation after enough time for repair.
func storm(seed uint64) *sim {
	setup := rand.New(rand.NewPCG(seed, 2))
	s := newSim(seed, 3+setup.IntN(30))
	s.drop, s.dup = 0.3*setup.Float64(), 0.2*setup.Float64()
	s.delay = time.Duration(1+setup.IntN(400)) * time.Millisecond
	s.every(50*time.Millisecond+time.Duration(setup.IntN(200))*time.Millisecond, func() {
		if s.now < 60*time.Second {
			s.change()
		}
	})
	s.run(20 * time.Second)
	s.split(2 + setup.IntN(2))
	s.run(30 * time.Second)
	s.split(1)
	s.run(20 * time.Second) // changes continue for another 10 s
	s.drop = 0
	s.run(30 * time.Second)
	return s
}

func TestEveryNodeEndsWithTheOwnersTruth(t *testing.T) {
	testenv.Heavy(t)
	n := 200
	if testenv.Quick() {
		n = 20
	}
	run := []uint64{1383} // failed once: two starts that replaced the same third one had the same version
	run = append(run, seeds.Take(t, n)...)
	for _, seed := range run {
		if d := storm(seed).disagreement(); d != "" {
			t.Errorf("seed %d: %s", seed, d)
		}
	}
}

func TestSameSeedSameTrace(t *testing.T) {
	testenv.Heavy(t)
	a, b, c := storm(7), storm(7), storm(8)
	if a.trace != b.trace || a.sent != b.sent {
		t.Errorf("seed 7 gave trace %x with %d messages, then %x with %d", a.trace, a.sent, b.trace, b.sent)
	}
	if a.trace == c.trace {
		t.Errorf("seeds 7 and 8 gave the same trace %x: it does not tell runs apart", a.trace)
	}
}

func TestHealIsQuick(t *testing.T) {
	for seed := range uint64(10) {
		s := newSim(seed, 24)
		for range 200 {
			s.change()
		}
		s.run(10 * time.Second)
		s.split(2)
		s.run(5 * time.Second)
		for range 200 {
			s.change()
		}
		s.run(10 * time.Second)
		for _, nd := range s.nodes {
			nd.side = 0
		}
		for _, nd := range s.nodes { // memberlist has joined the parts, so each node has new peers
			s.membership(nd)
			s.send(nd, nd.sp.Greet(s.nodes[s.rnd.IntN(len(s.nodes))].id))
		}
		s.run(3 * time.Second)
		if d := s.disagreement(); d != "" {
			t.Errorf("seed %d, 3 s after the heal: %s", seed, d)
		}
	}
}
