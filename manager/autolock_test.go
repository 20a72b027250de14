package manager

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r *running) setUnlockKey(t *testing.T, key string) error {
	_, err := r.AutolockServer().SetUnlockKey(t.Context(), &pb.SetUnlockKeyRequest{UnlockKey: key})
	return err
}

func TestLockedManagersDiskGivesAWorkersRights(t *testing.T) {
	t.Parallel()
	first, key, dir := initCluster(t), ca.NewUnlockKey(), t.TempDir()
	succeeds(t, first.setUnlockKey(t, key))
	if first.enrol(t, model.RoleWorker, "w").Autolock() {
		t.Error("a worker gets the unlock key")
	}
	succeeds(t, first.enrol(t, model.RoleManager, "m2").Save(dir))
	id, err := ca.Load(dir)
	succeeds(t, err)
	csr, err := id.Request()
	succeeds(t, err)
	cert, err := pb.NewCAClient(first.connect(t, id)).Renew(t.Context(), &pb.RenewRequest{Csr: csr})
	if err != nil || cert.GetUnlockKey() != "" {
		t.Fatalf("renewal: %v, %v", cert, err)
	}
	succeeds(t, id.Install(cert.GetCert()))
	call := func(method string) error {
		return first.connect(t, id).Invoke(t.Context(), method, &pb.ApplyAutolockRequest{}, &pb.ApplyAutolockResponse{})
	}
	for _, method := range []string{
		pb.Raft_Messages_FullMethodName, pb.Raft_Snapshot_FullMethodName, pb.RaftMembership_Join_FullMethodName,
		pb.RaftMembership_Leave_FullMethodName, pb.Archive_Backup_FullMethodName, pb.Dispatcher_Ask_FullMethodName,
		pb.Autolock_GetUnlockKey_FullMethodName, pb.Autolock_Apply_FullMethodName,
	} {
		if err := call(method); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: %v", method, err)
		}
	}
	succeeds(t, id.Unlock(key))
	succeeds(t, call(pb.Autolock_Apply_FullMethodName))
}

func TestUnlockKeysAreCheckedAndHidden(t *testing.T) {
	t.Parallel()
	former := ca.NewUnlockKey()
	m := initCluster(t)
	succeeds(t, m.setUnlockKey(t, former))
	succeeds(t, m.setUnlockKey(t, ca.NewUnlockKey()))
	for _, key := range []string{"password", former} {
		if err := m.setUnlockKey(t, key); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: %v", key, err)
		}
	}
	c, err := m.admin(t).GetCluster(t.Context(), &pb.GetClusterRequest{})
	if err != nil || !c.GetAutolock() || len(c.GetUnlockKeys()) > 0 {
		t.Errorf("GetCluster: %v, %v", c, err)
	}
}

// TestAutolockSurvivesPowerCuts cuts the power before each operation on the data keys, and before and after the
// replacement of the node's key.
func TestAutolockSurvivesPowerCuts(t *testing.T) {
	t.Parallel()
	one, two := ca.NewUnlockKey(), ca.NewUnlockKey()
	for name, keys := range map[string][2]string{"on": {"", one}, "rotate": {one, two}, "off": {one, ""}} {
		t.Run(name, func(t *testing.T) {
			for step := 0; cutSealing(t, keys[0], keys[1], step, false); step++ {
			}
			cutSealing(t, keys[0], keys[1], 1<<20, true)
		})
	}
}

// cutSealing interrupts a change of the unlock key, checks the disk, and repeats the change. It reports whether the
// change was interrupted.
func cutSealing(t *testing.T, from, to string, step int, atNodeKey bool) bool {
	c, err := ca.NewCluster(model.DefaultClusterSpec(), time.Now())
	succeeds(t, err)
	id, _, err := ca.FirstManager(c, "m", model.AvailabilityActive, time.Now())
	succeeds(t, err)
	disk, idDir, seat, dirs := vfs.NewMem(), t.TempDir(), newRaftIdentity(1), []string{"m", "old"}
	succeeds(t, id.SetUnlockKey(from))
	succeeds(t, id.Save(idDir))
	for _, dir := range dirs {
		succeeds(t, seat.saveFor(disk, dir, id))
	}
	change := func() error {
		m := Manager{cfg: Config{Identity: id, FS: disk, DataDir: dirs[0], FormerDirs: dirs[1:]}, log: logger()}
		return m.sealDisk(to)
	}
	reboot := func(key string) {
		disk = disk.Crash(rand.New(rand.NewPCG(1, uint64(step))))
		if id, err = ca.Load(idDir); err != nil || id.Locked() != (key != "") {
			t.Fatalf("step %d: the node's key is not stored for %q: %v", step, key, err)
		}
		succeeds(t, id.Unlock(key))
		for _, dir := range dirs {
			if s, err := openRaftIdentity(disk, dir, id); err != nil || !bytes.Equal(s.Key, seat.Key) {
				t.Fatalf("step %d: the data key in %s is lost: %v", step, dir, err)
			}
			if s, _ := loadRaftIdentity(disk, dir); key == to && (s.Key == nil) != (to != "") {
				t.Fatalf("step %d: the data key in %s has its former form", step, dir)
			}
		}
	}
	temporary := filepath.Join(idDir, "node.key.tmp")
	if atNodeKey {
		succeeds(t, os.Mkdir(temporary, 0o700))
	}
	disk.CrashAt(disk.Ops() + step)
	interrupted := change() != nil
	if interrupted {
		succeeds(t, os.RemoveAll(temporary))
		succeeds(t, os.WriteFile(temporary, []byte("-----BEGIN"), 0o600))
		reboot(from)
		succeeds(t, change())
	}
	reboot(to)
	return interrupted
}
