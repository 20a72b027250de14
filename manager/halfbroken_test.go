package manager

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/timing/logclock"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

const year = 365 * 24 * time.Hour

func (r *running) stepClock(d time.Duration) {
	c := r.replica.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	read := c.readHost
	c.readHost = func() logclock.Reading {
		now := read()
		now.Wall = now.Wall.Round(0).Add(d)
		return now
	}
}

func (r *running) commit(t *testing.T, cmds ...state.Command) {
	t.Helper()
	testwait.NoError(t, "a commit", func() error {
		_, err := r.Propose(t.Context(), "test", cmds...)
		return err
	})
}

func (r *running) awaitNode(t *testing.T, id model.NodeID, want model.NodeState) {
	t.Helper()
	testwait.NoError(t, fmt.Sprint("the node to be ", want), func() error {
		if n, _ := r.View().Node(id); n.Status.State != want {
			return fmt.Errorf("it is %v", n.Status.State)
		}
		return nil
	})
}

func TestAbsenceOfANodeIgnoresWallClocks(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	node, via := m1.enrol(t, model.RoleWorker, "w1").NodeID(), m2.cfg.Identity.NodeID()
	m1.stepClock(3 * year)
	m2.commit(t, state.OpenSession{Node: node, Manager: via, NewEpoch: true},
		state.CloseSession{Node: node, Manager: via, Epoch: 1})
	check := func(after string, ahead time.Duration) {
		t.Helper()
		m2.commit(t, state.RaiseLevel{Level: 1})
		n, _ := m2.View().Node(node)
		absent, off := sessionHost{m2.Manager}.Now().Sub(n.Status.Since), time.Until(n.Status.Since)-ahead
		if n.Status.State != model.NodeDisconnected || absent.Abs() > time.Hour || off.Abs() > time.Hour {
			t.Fatalf("after %s the node is absent for %v: %+v", after, absent, n.Status)
		}
	}
	check("a proposal of a follower", 3*year)
	m1.stepClock(year)
	check("a step forward", 4*year)
	m1.stepClock(-5 * year)
	check("a step back", -year)
	if err := m1.HandOver(t.Context()); err != nil {
		t.Fatal(err)
	}
	check("a change of the leader", 0)
}

func TestCertificateFromTheFutureLocksNobodyOut(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	present, future := m.enrol(t, model.RoleWorker, "w1"), m.enrol(t, model.RoleWorker, "w2")
	connects := func(id *ca.Identity) {
		t.Helper()
		startAgent(t, id, m)
		m.awaitNode(t, id.NodeID(), model.NodeReady)
	}
	reissue(t, m, future, time.Now().Add(year), year/4)
	connects(future)
	reissue(t, m, m.cfg.Identity, time.Now().Add(year), year/4)
	connects(present)
	for _, id := range []*ca.Identity{m.cfg.Identity, future} {
		if wait := id.RenewIn(time.Now(), time.Minute); wait > 10*time.Minute {
			t.Errorf("the %s renews in %v", id.Role(), wait)
		}
		if err := ca.Renew(t.Context(), m.connect(t, id), id); err != nil {
			t.Fatal(err)
		}
		if id.Issued().After(time.Now()) || time.Until(id.Expiry()) < year {
			t.Errorf("the %s's certificate does not suit both clocks: %v to %v", id.Role(), id.Issued(), id.Expiry())
		}
	}
}

// hangingFS finishes no fsync of a new file while hang is locked.
type hangingFS struct {
	vfs.OS
	hang sync.Mutex
}

func (disk *hangingFS) Create(name string) (vfs.File, error) {
	f, err := disk.OS.Create(name)
	return hangingFile{f, disk}, err
}

type hangingFile struct {
	vfs.File
	disk *hangingFS
}

func (f hangingFile) Sync() error {
	f.disk.hang.Lock()
	defer f.disk.hang.Unlock()
	return f.File.Sync()
}

func TestFollowerWithAHungDiskGivesUpItsSessions(t *testing.T) {
	t.Parallel()
	disk := &hangingFS{}
	m1 := initFrom(t, time.Minute, time.Hour, Config{FS: disk})
	m2 := m1.addManager(t, "m2")
	m1.addManager(t, "m3")
	if err := m1.HandOver(t.Context()); err != nil {
		t.Fatal(err)
	}
	worker := m1.enrol(t, model.RoleWorker, "w1")
	agent := startAgent(t, worker, m1)
	m1.awaitNode(t, worker.NodeID(), model.NodeReady)
	disk.hang.Lock()
	defer disk.hang.Unlock()
	m2.commit(t, state.RaiseLevel{Level: 1})
	testwait.NoError(t, "the end of the session", func() error {
		if _, err := agent.state(); status.Code(err) != codes.Unavailable {
			return fmt.Errorf("it has %v", err)
		}
		return nil
	})
	m2.awaitNode(t, worker.NodeID(), model.NodeDisconnected)
}
