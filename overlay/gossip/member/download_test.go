package member

import (
	"crypto/ed25519"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

var endpoints = flag.Int("endpoints", 8500, "the size of the tables in TestRestartedNodeDownloadsLargeTablesOnce")

// endpointSize is the size of an endpoint in the tables.
const endpointSize = 290

// tablesWorld is a cluster whose members have lines. Its first two members are managers.
type tablesWorld struct {
	crowd
	epoch uint64
	size  int // of the published rows
}

// withLines starts a cluster. shape sets the lines that are not those of a LAN.
func withLines(t *testing.T, n int, shape func(lines []*line), test func(t *testing.T, w *tablesWorld)) {
	t.Helper()
	virtually(t, n, func(t *testing.T, plain *world) {
		w := &tablesWorld{crowd: crowd{world: plain, index: map[string]int{}}}
		w.net.lines = map[string]*line{}
		var lines []*line
		for i, p := range w.infos {
			l := &line{delay: 250 * time.Microsecond}
			l.up.bitsPerSecond, l.down.bitsPerSecond = 1e9, 1e9
			lines = append(lines, l)
			w.net.lines[p.GossipAddr.String()], w.index[string(p.NodeID)] = l, i
			w.infos[i].Manager = i < 2
		}
		shape(lines)
		w.prepare = func(i int, m *Member) {
			m.log = slog.New(watcher{&w.crowd, i})
			m.verify = func(ed25519.PublicKey, []byte, []byte) bool { return true }
		}
		for i := range n {
			w.start(i)
		}
		w.eventually("all are alive", time.Minute, w.whole)
		test(t, w)
	})
}

func (w *tablesWorld) line(i int) *line { return w.net.lines[w.infos[i].GossipAddr.String()] }

// start starts a member, or restarts it without its rows.
func (w *tablesWorld) start(i int) {
	w.kill(i)
	w.epoch++
	s := w.settings(w.epoch, key1)
	s.Peers = slices.Clone(s.Peers)
	for j := range s.Peers {
		const farDelay = 100 * time.Millisecond
		s.Peers[j].Far = max(w.line(i).delay, w.line(j).delay) >= farDelay
	}
	w.up(i, s)
}

// publish lets a manager publish whole tables.
func (w *tablesWorld) publish(leader, endpoints int) {
	w.size = endpoints * endpointSize
	changes := []gossip.Change{{Key: gossip.TablesHeaderKey, Value: []byte{1}}}
	for i := range endpoints {
		key := gossip.RowKey{Kind: gossip.TablesKind, Name: fmt.Sprintf("e:%025d/0", i)}
		changes = append(changes, gossip.Change{Key: key, Value: make([]byte, endpointSize-len(key.Name))})
	}
	w.nodes[leader].ChangeRows(changes)
}

// stored returns the size of a leader's batches on a member.
func (w *tablesWorld) stored(i, leader int) (size int) {
	for _, b := range w.nodes[i].Since(w.infos[leader].NodeID, gossip.Head{}) {
		size += len(b.Payload)
	}
	return size
}

func (w *tablesWorld) head(i, leader int) gossip.Head {
	w.nodes[i].mu.Lock()
	defer w.nodes[i].mu.Unlock()
	return w.nodes[i].speaker.Head(w.infos[leader].NodeID)
}

// allHave returns the condition that each running member has the newest rows of a leader.
func (w *tablesWorld) allHave(leader int) func() bool {
	return func() bool {
		for i, n := range w.nodes {
			if n != nil && w.head(i, leader) != w.head(leader, leader) {
				return false
			}
		}
		return true
	}
}

// downloadOnce checks that all members get a leader's tables after an event, and that none receives more than twice
// their size beside its usual traffic. The limit is in virtual time.
func (w *tablesWorld) downloadOnce(what string, leader int, limit time.Duration, event func()) {
	w.t.Helper()
	const aftermath = 20 * time.Second // for copies that are still on their way
	receivedDuring := func(f func()) (octets []int64, took time.Duration) {
		began := time.Now()
		for i := range w.nodes {
			w.line(i).received.Store(0)
		}
		f()
		time.Sleep(aftermath)
		for i := range w.nodes {
			octets = append(octets, w.line(i).received.Load())
		}
		return octets, time.Since(began)
	}
	busy, took := receivedDuring(func() {
		event()
		w.eventually(what, limit, w.allHave(leader))
	})
	idle, _ := receivedDuring(func() {})
	most, size := int64(0), int64(w.size)
	for i := range busy {
		most = max(most, busy[i]-idle[i]*int64(took)/int64(aftermath))
	}
	w.t.Logf("%s: all have the tables after %v; a node has received up to %d kB for %d kB", what, took-aftermath, most/1000, size/1000)
	if most > 2*size {
		w.t.Errorf("%s: that is more than twice their size", what)
	}
}

// The leader's upload carries the tables for all workers, and meanwhile its probes and the workloads' requests.
func TestLeaderOnANarrowLine(t *testing.T) {
	for _, workers := range []int{4, 11} {
		shape := func(lines []*line) { lines[0].delay, lines[0].up.bitsPerSecond = 15*time.Millisecond, 2e6 }
		withLines(t, 1+workers, shape, func(t *testing.T, w *tablesWorld) {
			w.downloadOnce("the first tables", 0, time.Minute, func() { w.publish(0, 1000) })
			w.downloadOnce("the leader's restart", 0, time.Minute, func() {
				w.start(0)
				w.publish(0, 1000)
			})
			// The first pages of more workers may delay a probe so long that one of them loses the leader for a moment.
			lostOne := workers == 4 && w.wrong.Load() > 0
			if queue := w.line(0).up.longestWait(); lostOne || queue > 1500*time.Millisecond {
				t.Errorf("%d workers: %d members were lost, with a queue of up to %v", workers, w.wrong.Load(), queue)
			}
		})
	}
}

func TestWorkerOnASlowLine(t *testing.T) {
	for _, c := range []struct {
		name      string
		roundTrip time.Duration
		speed     float64
		loss      float64
		endpoints int
		limit     time.Duration
	}{
		{"satellite", 600 * time.Millisecond, 20e6, 0, 860, time.Minute},
		{"satellite, large tables", 600 * time.Millisecond, 20e6, 0, 8500, 3 * time.Minute},
		{"DSL, large tables", 40 * time.Millisecond, 2e6, 0, 8500, time.Minute},
		{"narrowband", 300 * time.Millisecond, 64e3, 0, 860, 5 * time.Minute},
		{"lossy", 200 * time.Millisecond, 5e6, 0.05, 3000, 5 * time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			const worker = 4
			shape := func(lines []*line) {
				l := lines[worker]
				l.delay, l.loss = c.roundTrip/2, c.loss
				l.up.bitsPerSecond, l.down.bitsPerSecond = c.speed, c.speed
			}
			withLines(t, 5, shape, func(t *testing.T, w *tablesWorld) {
				w.downloadOnce("the first tables", 0, c.limit, func() { w.publish(0, c.endpoints) })
				w.downloadOnce("the worker's restart", 0, c.limit, func() { w.start(worker) })
			})
		})
	}
}

// The leader loses its power while a worker has half of its tables. The worker gets the rest from other nodes, and the
// tables of the next leader beside them.
func TestNewLeaderDuringADownload(t *testing.T) {
	const worker, size = 4, 3000
	shape := func(lines []*line) { lines[worker].delay, lines[worker].down.bitsPerSecond = 150*time.Millisecond, 1e6 }
	withLines(t, 5, shape, func(t *testing.T, w *tablesWorld) {
		w.publish(0, size)
		first := w.head(0, 0)
		w.eventually("half of the tables", time.Minute, func() bool { return w.stored(worker, 0) > size*endpointSize/2 })
		w.downloadOnce("the next leader", 1, 5*time.Minute, func() {
			w.kill(0)
			w.publish(1, size)
			w.eventually("the rest of the first tables", 5*time.Minute, func() bool { return w.head(worker, 0) == first })
		})
	})
}

// With -endpoints 50000 -v, it prints the figures of docs/internals/gossip-tables.md.
func TestRestartedNodeDownloadsLargeTablesOnce(t *testing.T) {
	testenv.Heavy(t)
	withLines(t, *members, func([]*line) {}, func(t *testing.T, w *tablesWorld) {
		w.downloadOnce("the first tables", 0, 30*time.Second, func() { w.publish(0, *endpoints) })
		w.downloadOnce("a restart", 0, 30*time.Second, func() { w.start(len(w.nodes) - 1) })
	})
}

// The states of the endpoints come from all other nodes, and are downloaded like the tables.
func TestWorkerOnASlowLineDownloadsTheStatesOnce(t *testing.T) {
	const worker, endpointsEach = 15, 400
	shape := func(lines []*line) {
		lines[worker].delay, lines[worker].down.bitsPerSecond = 150*time.Millisecond, 256e3
	}
	withLines(t, worker+1, shape, func(t *testing.T, w *tablesWorld) {
		for i := range worker {
			var states []gossip.Change
			for j := range endpointsEach {
				key := gossip.EndpointKey("net", model.EndpointID(fmt.Sprintf("%025d%025d", i, j)))
				states = append(states, gossip.Change{Key: key, Value: gossip.EncodeEndpoint(gossip.EndpointReady)})
			}
			w.nodes[i].ChangeRows(states)
			w.size += w.stored(i, i)
			w.eventually("the states are spread", time.Minute, w.allHave(i))
		}
		time.Sleep(time.Minute) // until all copies of these pushes have arrived
		w.downloadOnce("the worker's restart", 0, time.Minute, func() {
			w.start(worker)
			for i := range worker {
				w.eventually("the states arrive", 5*time.Minute, w.allHave(i))
			}
		})
	})
}
