package gossip

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

func tablesKey(i int) RowKey { return RowKey{Kind: TablesKind, Name: fmt.Sprint("e:", i, "/0")} }

// tablesSum returns a checksum of the rows of the tables, without their header.
func tablesSum(rows map[RowKey][]byte) []byte {
	var all []byte
	for _, k := range slices.SortedFunc(maps.Keys(rows), RowKey.compare) {
		if k.Kind == TablesKind && k != TablesHeaderKey {
			all = append(append(all, k.Name...), rows[k][:2]...)
		}
	}
	return checksum(all)
}

// revise publishes a small or a large revision of a node's tables. Its header is their checksum.
func (s *sim) revise(nd *simNode) {
	const rows = 150
	var changes []Change
	for range 1 + s.rnd.IntN([]int{3, 3, 3, rows}[s.rnd.IntN(4)]) {
		ch := Change{Key: tablesKey(s.rnd.IntN(rows)), Deleted: s.rnd.IntN(5) == 0}
		delete(nd.truth, ch.Key)
		if !ch.Deleted {
			ch.Value = bytes.Repeat([]byte{byte(s.rnd.Uint32()), byte(s.rnd.Uint32())}, maxValue/2)
			nd.truth[ch.Key] = ch.Value
		}
		changes = append(changes, ch)
	}
	nd.truth[TablesHeaderKey] = tablesSum(nd.truth)
	if err := nd.sp.Apply(append(changes, Change{Key: TablesHeaderKey, Value: nd.truth[TablesHeaderKey]})); err != nil {
		panic(err)
	}
	s.send(nd, nd.sp.Publish())
}

// Two leaders publish tables during losses, restarts and a partition. No node has a header with half a revision.
func TestPagesBringWholeRevisions(t *testing.T) {
	testenv.Heavy(t)
	n := 60
	if testenv.Quick() {
		n = 5
	}
	for _, seed := range seeds.Take(t, n) {
		setup := rand.New(rand.NewPCG(seed, 2))
		s := newSim(seed, 3+setup.IntN(22))
		s.drop, s.dup = 0.3*setup.Float64(), 0.2*setup.Float64()
		s.delay = time.Duration(1+setup.IntN(800)) * time.Millisecond
		partial := 0
		s.handled = func(to *simNode, m Message) {
			if len(m.Batches) == 0 {
				return
			}
			rows := to.sp.Rows(m.Batches[0].Batch.Owner)
			header, hasHeader := rows[TablesHeaderKey]
			if hasHeader && !bytes.Equal(header, tablesSum(rows)) {
				t.Fatalf("seed %d: %s has half a revision", seed, to.id)
			}
			if m.Page && !hasHeader {
				partial++
			}
		}
		s.every(400*time.Millisecond, func() {
			if s.now < 40*time.Second {
				s.revise(s.nodes[s.rnd.IntN(2)])
				s.change()
			}
		})
		s.run(10 * time.Second)
		s.split(2)
		s.run(15 * time.Second)
		s.split(1)
		s.run(20 * time.Second)
		s.drop = 0
		s.run(5 * time.Minute) // the longest timeouts of a page
		if d := s.disagreement(); d != "" || partial == 0 {
			t.Errorf("seed %d, with %d pages in the middle of a revision: %s", seed, partial, d)
		}
		for _, nd := range s.nodes {
			if !nd.sp.Quiet() {
				t.Errorf("seed %d: %s is not quiet", seed, nd.id)
			}
		}
	}
}

// fillTables publishes rows of the tables.
func fillTables(t *testing.T, owner *Table, rows int, value []byte) {
	t.Helper()
	for i := range rows {
		if err := owner.Put(tablesKey(i), value); err != nil {
			t.Fatal(err)
		}
	}
	owner.Flush()
}

func TestOnlyManagersMayPublishLargeTables(t *testing.T) {
	all := peers(t, "manager", "worker", "node")
	all["node"].SetManagers(map[model.NodeID]bool{"manager": true})
	for owner, want := range map[model.NodeID]error{"manager": nil, "worker": ErrQuota} {
		fillTables(t, all[owner].Table, DefaultQuota.Bytes/maxValue, make([]byte, maxValue))
		var err error
		for _, b := range all[owner].Since(owner, Head{}) {
			if _, err = all["node"].Receive(b); err != nil {
				break
			}
		}
		if !errors.Is(err, want) {
			t.Errorf("the tables of a %s give %v", owner, err)
		}
	}
}

// A node that starts downloads all stored batches. Here a few large rows change, among many small ones.
func TestStoredBatchesStayBelowTwiceTheTables(t *testing.T) {
	owner := peers(t, "leader")["leader"].Table
	fillTables(t, owner, 5000, make([]byte, 100))
	whole := owner.chains["leader"].bytes
	for i := range 2000 {
		fillTables(t, owner, 1, bytes.Repeat([]byte{byte(i)}, maxValue))
		if stored := owner.chains["leader"].bytes; stored > 2*whole {
			t.Fatalf("after %d changes, tables of %d bytes take %d", i, whole, stored)
		}
	}
}

// A node has an outdated key of one owner. The tables, which would bring the right one, must not wait for its batches.
func TestRefusedBatchesDoNotBlockADownload(t *testing.T) {
	s := newSim(1, 4)
	s.run(time.Second)
	for i, rows := range []int{100, 300} {
		fillTables(t, s.nodes[i].sp.Table, rows, make([]byte, maxValue))
	}
	s.run(time.Minute)

	late := s.nodes[3]
	s.boot(late, 2000)
	late.sp.opt.Verify = func(_ ed25519.PublicKey, message, _ []byte) bool {
		return !bytes.Contains(message, []byte(s.nodes[0].id))
	}
	s.refusals = true
	s.run(2 * time.Second)
	for i, want := range []bool{false, true} {
		if owner := s.nodes[i]; (late.sp.Head(owner.id) == owner.sp.Head(owner.id)) != want {
			t.Errorf("the node has %s of %s, which is at %s", late.sp.Head(owner.id), owner.id, owner.sp.Head(owner.id))
		}
	}
}

// The time until a lost pull was repeated says nothing about the line, so the next loss costs only a doubled timeout.
func TestLostPullIsNoSlowPage(t *testing.T) {
	all := peers(t, "leader", "node")
	rnd := rand.New(rand.NewPCG(1, 1))
	leader, node := NewSpeaker(all["leader"].Table, rnd), NewSpeaker(all["node"].Table, rnd)
	leader.SetPeer("node", true)
	node.SetPeer("leader", true)
	fillTables(t, leader.Table, 100, make([]byte, maxValue))
	pulls := func(outs []Out) []Out {
		return slices.DeleteFunc(outs, func(o Out) bool { return len(o.Msg.Pulls) == 0 })
	}
	handle := func(to *Speaker, m Message) []Out {
		t.Helper()
		outs, err := to.Handle(m)
		if err != nil || len(outs) == 0 {
			t.Fatalf("%+v gets no answer: %v", m, err)
		}
		return outs
	}
	awaitRepeat := func(most int) Message {
		t.Helper()
		for range most {
			if outs := pulls(node.Tick()); len(outs) > 0 {
				return outs[0].Msg
			}
		}
		t.Fatalf("no pull is repeated within %d ticks", most)
		return Message{}
	}
	offer := Message{From: "leader", Page: true, Heads: []OwnerHead{{Owner: "leader", Head: leader.Head("leader")}}}
	handle(node, offer) // its pull is lost
	page := handle(leader, awaitRepeat(repeatTicks))[0].Msg
	if lost := pulls(handle(node, page)); len(page.Batches) == 0 || len(lost) != 1 {
		t.Fatalf("a page of %d batches leads to %d pulls", len(page.Batches), len(lost))
	}
	awaitRepeat(2 * repeatTicks)
}
