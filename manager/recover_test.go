package manager

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (r *running) raftDir() string { return raftIdentity{}.raftDir(r.cfg.DataDir) }

// force creates a new group from a stopped manager, and starts the manager.
func (r *running) force(t *testing.T) (*running, Recovered) {
	t.Helper()
	out, err := ForceNewCluster(Recovery{DataDir: r.cfg.DataDir, Addr: r.Addr().String(), Now: time.Now()}, r.cfg.Identity)
	if err != nil {
		t.Fatal(err)
	}
	r.cfg.Bootstrap = nil
	m := start(t, r.cfg)
	m.waitReady(t)
	return m, out
}

// succeeded waits until a manager has given up because a newer cluster has replaced its own.
func (r *running) succeeded(t *testing.T) {
	t.Helper()
	r.mayFail = true
	select {
	case <-r.ended:
	case <-time.After(testwait.Limit):
		t.Fatal(testwait.InVain, "until the former manager gives up")
	}
	if err := r.stop(); !errors.Is(err, ErrSucceeded) {
		t.Fatalf("a former manager ended with %v", err)
	}
}

func createNetwork(t *testing.T, m *running, name string) {
	t.Helper()
	req := &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: name, Driver: model.DriverOverlay}}
	testwait.NoError(t, "network "+name, func() error {
		_, err := m.admin(t).CreateNetwork(t.Context(), req)
		if status.Code(err) == codes.AlreadyExists {
			return nil
		}
		return err
	})
}

func hasNetwork(s *state.State, name string) bool {
	for n := range s.Networks() {
		if n.Spec.Name == name {
			return true
		}
	}
	return false
}

// TestForceNewCluster loses two of three managers, and creates a new cluster from the third, whose certificate has
// expired. Then the lost managers return and have a quorum of the former group. Both must give up, and no node may
// follow them.
func TestForceNewCluster(t *testing.T) {
	m1 := initCluster(t)
	m2, m3 := m1.addManager(t, "m2"), m1.addManager(t, "m3")
	worker := m1.enrol(t, model.RoleWorker, "w1")
	createNetwork(t, m1, "app")
	before, _ := m1.View().Cluster()
	expire(t, m1, m1.cfg.Identity)
	for _, m := range []*running{m2, m3, m1} {
		m.stop()
	}

	m1, out := m1.force(t)
	slices.Sort(out.Former)
	if !slices.Equal(out.Former, []string{"m2", "m3"}) || out.Damage != "" {
		t.Errorf("recovered: %+v", out)
	}
	testwait.NoError(t, "a certificate", func() error { return m1.Renew(t.Context()) })
	createNetwork(t, m1, "later")
	after, _ := m1.View().Cluster()
	if after.Epoch <= before.Epoch || after.CA.Digest != before.CA.Digest || !slices.EqualFunc(after.Tokens, before.Tokens, func(a, b model.JoinToken) bool { return a.Secret == b.Secret }) {
		t.Errorf("the cluster was %+v and is %+v", before, after)
	}
	if !hasNetwork(m1.View(), "app") {
		t.Error("the network is lost")
	}
	agent := startAgent(t, worker, m1)
	testwait.NoError(t, "the worker's session", func() error {
		if set, err := agent.state(); err != nil || set.Cluster.Epoch != after.Epoch {
			return fmt.Errorf("epoch %d, %w", set.Cluster.Epoch, err)
		}
		return nil
	})

	m2, m3 = m2.restart(t), m3.restart(t)
	m2.succeeded(t)
	m3.succeeded(t)
	if n, ok := m1.View().Node(m2.cfg.Identity.NodeID()); !ok || n.Spec.Role != model.RoleWorker || n.RaftID != 0 {
		t.Errorf("the former manager is %+v", n)
	}
	if err := ca.Renew(t.Context(), m1.connect(t, m2.cfg.Identity), m2.cfg.Identity); err != nil || m2.cfg.Identity.Role() != model.RoleWorker {
		t.Errorf("the former manager renews as %s: %v", m2.cfg.Identity.Role(), err)
	}
	m1.addManager(t, "m4")
}

// TestPromotedFormerManagerGivesUp promotes a lost manager, which then returns with the log of the former group. It
// cannot learn of the new group by itself, because the new manager has moved.
func TestPromotedFormerManagerGivesUp(t *testing.T) {
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	m2.stop()
	m1.stop()
	m1.cfg.ListenAddr, m1.cfg.AdvertiseAddr = "", ""
	m1, _ = m1.force(t)
	spec := &pb.NodeSpec{Role: pb.Role_ROLE_MANAGER, Availability: pb.Availability_AVAILABILITY_ACTIVE}
	_, err := m1.admin(t).UpdateNode(t.Context(), &pb.UpdateNodeRequest{Ref: "m2", Spec: spec})
	noError(t, err)
	m2.restart(t).succeeded(t)
}

// TestTwoForce creates a new cluster from each of two remaining managers. The newer cluster must replace the other.
func TestTwoForce(t *testing.T) {
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	m1.stop()
	m2.stop()
	m1, _ = m1.force(t)
	m2, _ = m2.force(t)
	m1.succeeded(t)
	createNetwork(t, m2, "app")
}

// TestForceOfDamagedLog creates a cluster from a log with damage in the middle. The result must report the damage.
func TestForceOfDamagedLog(t *testing.T) {
	m := initCluster(t)
	createNetwork(t, m, "first")
	size := logSize(t, m.cfg.DataDir)
	for i := range 20 {
		createNetwork(t, m, fmt.Sprintf("later%d", i))
	}
	m.stop()
	name := newestSegment(t, m.cfg.DataDir)
	f, err := vfs.OS{}.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, 64), size+2000); err != nil {
		t.Fatal(err)
	}
	f.Close()
	m, out := m.force(t)
	if !strings.Contains(out.Damage, "are lost") {
		t.Errorf("damage: %q", out.Damage)
	}
	if !hasNetwork(m.View(), "first") || hasNetwork(m.View(), "later19") {
		t.Error("not all up to the damage, and nothing behind it, is there")
	}
	createNetwork(t, m, "later19")
}

func newestSegment(t *testing.T, dataDir string) string {
	t.Helper()
	dir := path.Join(dataDir, "raft", "log")
	names, err := vfs.OS{}.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".log") })
	if len(names) != 1 {
		t.Fatalf("segments: %v", names)
	}
	return path.Join(dir, names[0])
}

// logSize returns the size of the log's content.
func logSize(t *testing.T, dataDir string) int64 {
	t.Helper()
	b, err := vfs.ReadFile(vfs.OS{}, newestSegment(t, dataDir))
	if err != nil {
		t.Fatal(err)
	}
	return int64(len(bytes.TrimRight(b, "\x00")))
}

// TestForceIsWholeOrNothing interrupts the power at every write of a recovery. Afterwards the manager must have either
// its former log or the complete new one.
func TestForceIsWholeOrNothing(t *testing.T) {
	cluster, err := ca.NewCluster(model.DefaultClusterSpec(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	id, node, err := ca.FirstManager(cluster, "m1", model.AvailabilityActive, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	first, _, _ := state.Apply(state.New(), state.CreateCluster{Cluster: cluster}, state.Meta{At: time.Now()})
	disk := vfs.NewMem()
	r := Recovery{FS: disk, DataDir: "m", Addr: "192.0.2.1:4747", Now: time.Now(), SegmentSize: 4096}
	if _, err := Restore(r, first, node); err != nil {
		t.Fatal(err)
	}
	old, err := loadRaftIdentity(disk, "m")
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for n, whole := 1, false; !whole; n++ {
		r.FS = disk.Copy()
		trial := r.FS.(*vfs.Mem)
		trial.CrashAt(n)
		_, err := ForceNewCluster(r, id)
		whole = err == nil
		r.FS = trial.Crash(random)
		now, lerr := loadRaftIdentity(r.FS, "m")
		if lerr != nil {
			t.Fatalf("crash at write %d: %v", n, lerr)
		}
		if whole && now.ID == old.ID {
			t.Fatal("the recovery succeeded, and is gone after a crash")
		}
		if _, err := ForceNewCluster(r, id); err != nil {
			t.Fatalf("crash at write %d, raft id %d: the log cannot be read: %v", n, now.ID, err)
		}
	}
}

// TestForceOnFullDisk has too little space for the new log. The former log must remain, and the used space must be
// freed.
func TestForceOnFullDisk(t *testing.T) {
	cluster, err := ca.NewCluster(model.DefaultClusterSpec(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	id, node, err := ca.FirstManager(cluster, "m1", model.AvailabilityActive, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	first, _, _ := state.Apply(state.New(), state.CreateCluster{Cluster: cluster}, state.Meta{At: time.Now()})
	disk := vfs.NewMem()
	r := Recovery{FS: disk, DataDir: "m", Addr: "192.0.2.1:4747", Now: time.Now(), SegmentSize: 4096}
	if _, err := Restore(r, first, node); err != nil {
		t.Fatal(err)
	}
	before, used := disk.Copy(), disk.Used()
	disk.SetCapacity(used + 2000)
	if _, err := ForceNewCluster(r, id); !errors.Is(err, raftnode.ErrDiskFull) {
		t.Fatalf("on a full disk: %v", err)
	}
	was, _ := loadRaftIdentity(before, "m")
	if now, err := loadRaftIdentity(disk, "m"); err != nil || now.ID != was.ID || disk.Used() != used {
		t.Errorf("the raft id is %d, and was %d; %d octets are used, and %d were; %v", now.ID, was.ID, disk.Used(), used, err)
	}
	disk.SetCapacity(0)
	if _, err := ForceNewCluster(r, id); err != nil {
		t.Error(err)
	}
}

// TestRestore creates a cluster from a copy of the state, on a node that is not in that copy.
func TestRestore(t *testing.T) {
	m1 := initCluster(t)
	createNetwork(t, m1, "app")
	worker := m1.enrol(t, model.RoleWorker, "w1")
	var image bytes.Buffer
	if _, err := m1.View().Snapshot().WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	m1.stop()
	copied, err := state.Restore(&image)
	if err != nil {
		t.Fatal(err)
	}
	cluster, _ := copied.Cluster()
	id, node, err := ca.FirstManager(cluster, "fresh", model.AvailabilityActive, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Identity: id, DataDir: t.TempDir(), ListenAddr: m1.cfg.ListenAddr}
	if _, err := Restore(Recovery{DataDir: cfg.DataDir, Addr: cfg.ListenAddr, Now: time.Now()}, copied, node); err != nil {
		t.Fatal(err)
	}
	m := start(t, cfg)
	m.waitReady(t)
	if !hasNetwork(m.View(), "app") {
		t.Error("the network is lost")
	}
	agent := startAgent(t, worker, m)
	testwait.NoError(t, "the worker's session", func() error {
		set, err := agent.state()
		if err == nil && set.Self == "" {
			err = errors.New("no assignments yet")
		}
		return err
	})
	createNetwork(t, m, "later")
}
