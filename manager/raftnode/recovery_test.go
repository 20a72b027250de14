package raftnode

import (
	"errors"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
)

// flipNewest flips a bit in the middle of the newest file of a directory.
func flipNewest(t *testing.T, fs *vfs.Mem, dir, suffix string) {
	t.Helper()
	names, _ := fs.List(dir)
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, suffix) })
	name := path.Join(dir, names[len(names)-1])
	b, err := vfs.ReadFile(fs, name)
	if err != nil {
		t.Fatal(err)
	}
	if !fs.Flip(name, int64(len(b)/2)*8) {
		t.Fatal("nothing to flip")
	}
}

// TestDamagedSnapshots damages the newest snapshot. The node must then use the older one and the log. If both snapshots
// are damaged, the node must not take part, and its error must describe the solution.
func TestDamagedSnapshots(t *testing.T) {
	g := newGroup(t)
	g.every = 10
	if err := g.start(1, true); err != nil {
		t.Fatal(err)
	}
	for range 40 { // enough entries to make the log remove segments
		g.propose(1, strings.Repeat("x", 700))
		g.stabilize()
	}
	want := slices.Clone(g.nodes[1].state.Items)
	g.crash(1, nil)
	flipNewest(t, g.nodes[1].fs, "raft/snap", ".snap")
	if err := g.start(1, false); err != nil {
		t.Fatal(err)
	}
	g.stabilize()
	if got := g.nodes[1].state.Items; !slices.Equal(got, want) {
		t.Errorf("%d items of %d", len(got), len(want))
	}
	// The node continues, and the next snapshots replace the damaged one.
	for range 25 {
		g.propose(1, "y")
		g.stabilize()
	}
	g.crash(1, nil)
	if err := g.start(1, false); err != nil {
		t.Fatal(err)
	}
	g.stabilize()
	if got := len(g.nodes[1].state.Items); got != len(want)+25 {
		t.Errorf("%d items of %d", got, len(want)+25)
	}
	g.crash(1, nil)
	names, _ := g.nodes[1].fs.List("raft/snap")
	for _, name := range names {
		g.nodes[1].fs.Flip(path.Join("raft/snap", name), 8*100)
	}
	err := g.start(1, false)
	if !errors.Is(err, ErrQuarantined) || !strings.Contains(err.Error(), "its data is in raft") {
		t.Errorf("with no snapshot: %v", err)
	}
}

// TestFlipInNewestFrame kills a follower after it has acknowledged an entry that no member knows to be committed. A
// flipped bit in that entry must be detected.
func TestFlipInNewestFrame(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	// Node 2 receives messages, but its own are lost.
	g.cut = func(from, to uint64) bool { return from == 2 || to == 3 || from == 3 }
	g.propose(1, strings.Repeat("a", 300))
	g.stabilize()
	if got := g.nodes[1].state.Items; len(got) != 0 {
		t.Fatal("it was committed")
	}
	m := g.nodes[2]
	last, _ := m.node.storage.LastIndex()
	disk := m.fs.Kill()
	names, _ := disk.List("raft/log")
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".log") })
	name := path.Join("raft/log", names[len(names)-1])
	b, err := vfs.ReadFile(disk, name)
	if err != nil {
		t.Fatal(err)
	}
	refused := 0
	for at := range b {
		m.fs = disk.Copy()
		m.fs.Flip(name, int64(8*at))
		err := g.start(2, false)
		if err == nil {
			if got, _ := m.node.storage.LastIndex(); got < last {
				t.Fatalf("a flip at byte %d loses entry %d in silence", at, last)
			}
			continue
		}
		if !errors.Is(err, ErrQuarantined) {
			t.Fatal(err)
		}
		refused++
	}
	if refused < 300 {
		t.Errorf("%d flips were noticed", refused)
	}
}

// TestReadAfterRestartAlone shows that reads wait in a group of one after a power failure, until the node knows its
// commit index again.
func TestReadAfterRestartAlone(t *testing.T) {
	g := newGroup(t)
	if err := g.start(1, true); err != nil {
		t.Fatal(err)
	}
	g.stabilize()
	for range 5 {
		g.propose(1, "x")
		g.stabilize()
	}
	g.crash(1, nil)
	if err := g.start(1, false); err != nil {
		t.Fatal(err)
	}
	m := g.nodes[1]
	done := m.node.core.reads.add()
	for step := 0; ; step++ {
		select {
		case err := <-done:
			if err != nil || len(m.state.Items) != 5 {
				t.Errorf("after %d steps the read sees %d of 5: %v", step, len(m.state.Items), err)
			}
			return
		default:
		}
		if step == 1000 {
			t.Fatal("no answer")
		}
		g.step(1, Work(step%3))
	}
}

func TestQuarantine(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	p := g.propose(2, "x")
	if err := g.nodes[2].node.Quarantine("its state differs at 7"); err != nil {
		t.Fatal(err)
	}
	if a := p.answer(); !strings.Contains(a, ErrQuarantined.Error()) {
		t.Error(a)
	}
	if st := g.nodes[2].node.Status(); st.Quarantined == "" {
		t.Error("the status does not say so")
	}
	g.crash(2, nil)
	err := g.start(2, false)
	if !errors.Is(err, ErrQuarantined) || !strings.Contains(err.Error(), "differs at 7") || !strings.Contains(err.Error(), "its data is in raft") {
		t.Error(err)
	}
}

// TestStepMalformed shows that messages that would make raft panic are refused.
func TestStepMalformed(t *testing.T) {
	g := newGroup(t)
	g.grow(2)
	for _, m := range malformed() {
		if err := g.nodes[1].node.Step(m); err == nil {
			t.Errorf("%v was taken", m)
		}
	}
	g.propose(1, "x")
	g.stabilize()
	if len(g.nodes[2].state.Items) != 1 {
		t.Error("the group does not go on")
	}
}

func TestOverload(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	g.cut = func(_, _ uint64) bool { return true }
	n := g.nodes[1].node
	n.core.cfg.MaxInflightBytes = 1000
	answers := map[bool]int{}
	for range 20 {
		p := g.propose(1, strings.Repeat("x", 100))
		g.stabilize()
		answers[strings.Contains(p.answer(), ErrOverloaded.Error())]++
	}
	if answers[true] == 0 || answers[false] == 0 {
		t.Error(answers)
	}
}

// TestMustExist shows that a member with an emptied directory must not take part, because its votes are lost.
func TestMustExist(t *testing.T) {
	open := func(fs *vfs.Mem, must bool) error {
		n, err := Open(Config{ID: 1, ClusterID: "c", FS: fs, Dir: "raft", Key: testKey, StateMachine: newList(), Transport: wire{}, Bootstrap: !must, MustExist: must})
		if err == nil {
			n.Close()
		}
		return err
	}
	fs := vfs.NewMem()
	if err := open(fs, true); !errors.Is(err, ErrQuarantined) {
		t.Errorf("empty: %v", err)
	}
	if err := open(fs, false); err != nil {
		t.Fatal(err)
	}
	if err := open(fs, true); err != nil {
		t.Errorf("there: %v", err)
	}
}

// TestInstallAfterWhatWaits delivers a snapshot from the leader while earlier entries are waiting to be applied. They
// must be applied before the snapshot, not after it.
func TestInstallAfterWhatWaits(t *testing.T) {
	g := newGroup(t)
	g.every = 10
	g.grow(3)
	lazy := func() { // like stabilize, but node 3 applies nothing
		for busy := true; busy; {
			busy = len(g.net) > 0
			for _, id := range g.ids() {
				for kind := range 4 {
					busy = (id != 3 || kind != 2) && g.step(id, Work(kind)) || busy
				}
			}
			for len(g.net) > 0 {
				g.deliver(0)
			}
		}
	}
	g.propose(1, "early")
	lazy()
	if g.nodes[3].node.applies.empty() {
		t.Fatal("nothing waits")
	}
	g.cut = func(from, to uint64) bool { return from == 3 || to == 3 }
	for range 40 {
		g.propose(1, "x")
		lazy()
	}
	g.cut = func(_, _ uint64) bool { return false }
	for range 5 {
		for _, id := range g.ids() {
			if n := g.nodes[id].node; n != nil {
				_ = n.Tick()
			}
		}
		lazy()
	}
	if m := g.nodes[3]; m.node == nil || m.node.storage.snapIndex() == 0 {
		t.Fatalf("no snapshot came: %v", m.err)
	}
	g.tick(5)
	m := g.nodes[3]
	if m.node == nil {
		t.Fatal(m.err)
	}
	if got, want := m.node.Status().Applied, g.nodes[1].node.Status().Applied; got != want || !slices.Equal(m.state.Items, g.nodes[1].state.Items) {
		t.Errorf("it has applied %d of %d: %v", got, want, m.state.Items)
	}
}
