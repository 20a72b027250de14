package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// With autolock, a manager stores its private key encrypted ("sealed") with the cluster's unlock key. The private key
// in turn decrypts the manager's data. After a restart, the node is locked: it runs as a worker until a user gives it
// the unlock key.

const unlockHint = "run `swarmnet cluster unlock` on this node, and give it the unlock key"

// isLockedManager reports whether the node's manager waits for the unlock key. A demoted manager may be locked, too,
// but it has no manager to start.
func (m *member) isLockedManager() bool { return m.id.Locked() && m.id.Role() == model.RoleManager }

func lockedError() error {
	why := ca.ErrLocked.Error() + ": " + unlockHint
	return wire.ErrorInfo{Reason: wire.ReasonLocked}.Status(codes.FailedPrecondition, why)
}

// awaitUnlock returns when the node is unlocked or demoted, or ctx ends.
func (m *member) awaitUnlock(ctx context.Context) error {
	m.log.Warn("this manager is locked, and the node keeps running as a worker: " + unlockHint)
	m.reportManagerErr(ca.ErrLocked)
	for m.isLockedManager() {
		select {
		case <-ctx.Done():
			return nil
		case <-m.managerWake:
		}
	}
	m.reportManagerErr(nil)
	// The node was demoted while it was locked. Keep its manager's data, because the node cannot read whether that has
	// changes which the other managers lack.
	if m.id.Role() != model.RoleManager {
		return m.d.setManagerDirAside()
	}
	return nil
}

func (s *localServer) Unlock(ctx context.Context, req *pb.UnlockRequest) (*pb.UnlockResponse, error) {
	key, err := ca.ParseUnlockKey(req.GetUnlockKey())
	if err != nil {
		return nil, badRequest(err)
	}
	m := s.d.currentMember()
	if m == nil || !m.id.Locked() {
		return nil, status.Error(codes.FailedPrecondition, "this node is not locked")
	}
	err = m.id.Unlock(key)
	switch {
	case errors.Is(err, ca.ErrWrongUnlockKey):
		if !m.unlockWithFormerKey(ctx, key) {
			m.log.Warn("refused a wrong unlock key")
			return nil, status.Errorf(codes.InvalidArgument, "%v: give the key that `swarmnet cluster unlock-key` "+
				"shows on an unlocked manager, or the one that was valid when this manager last ran", err)
		}
	case err != nil:
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	m.log.Info("this node is unlocked")
	m.wakeManager()
	s.d.awaitManagerStart(ctx)
	return &pb.UnlockResponse{}, nil
}

// unlockWithFormerKey unlocks a node that has missed a rotation of the unlock key, and reports whether that worked. It
// fetches the former unlock keys from the other managers, who send them encrypted with the newest one. So it only works
// if givenKey, the user's input, is the newest.
func (m *member) unlockWithFormerKey(ctx context.Context, givenKey string) bool {
	tryUnlock := func(ctx context.Context, addr string) bool {
		// Accept expired certificates, because no manager can renew its own without a quorum. That is safe: the request
		// has no secret, and the answer only counts if givenKey decrypts it.
		mayBeExpired := func(model.NodeID) bool { return true }
		conn, err := grpc.NewClient("passthrough:///"+addr, m.id.MemberDialOptions(mayBeExpired)...)
		if err != nil {
			return false
		}
		defer conn.Close()
		r, err := pb.NewAutolockClient(conn).FormerKeys(ctx, &pb.FormerKeysRequest{})
		if err != nil {
			return false
		}
		keys, err := ca.OpenFormerKeys(r.GetSealed(), givenKey)
		return err == nil && slices.ContainsFunc(keys, func(key string) bool { return m.id.Unlock(key) == nil })
	}
	managers, ownAddr := m.managerAddrs(), m.record().Addresses.Advertise
	unlockedBy := findFirstManager(ctx, managers, ownAddr, tryUnlock)
	return unlockedBy != ""
}

// awaitManagerStart waits until the manager has read its data, so that it accepts the user's next command. It does not
// wait for a quorum, because the other managers may be locked, too.
func (d *daemon) awaitManagerStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for _, err := d.manager(); status.Code(err) == codes.Unavailable; _, err = d.manager() {
		if !wake.Sleep(ctx, 10*time.Millisecond) {
			return
		}
	}
}

// decryptWorkerKey stores the private key of a demoted manager without encryption. While the node keeps a manager's
// data, the private key stays encrypted, because it decrypts that data.
func (m *member) decryptWorkerKey() {
	if m.id.Role() != model.RoleWorker || m.id.UnlockKey() == "" { // no unlock key: not encrypted, or still locked
		return
	}
	if dirs, err := m.d.dataDirs("manager"); err != nil || len(dirs) > 0 { // also matches former managers
		return
	}
	// An empty unlock key means no encryption.
	if err := m.id.SetUnlockKey(""); err != nil {
		m.log.Warn("the key of this former manager stays sealed", "err", err)
	}
}

// dataDirs returns the subdirectories of the data directory whose names begin with prefix.
func (d *daemon) dataDirs(prefix string) (dirs []string, err error) {
	entries, err := os.ReadDir(d.cfg.DataDir)
	for _, e := range entries {
		dir := filepath.Join(d.cfg.DataDir, e.Name())
		if st, err := os.Stat(dir); err == nil && st.IsDir() && strings.HasPrefix(e.Name(), prefix) {
			dirs = append(dirs, dir)
		}
	}
	return dirs, err
}

// copyIdentityToFormerManagerDirs copies an identity that autolock has encrypted into the directories of former
// managers, whose data cannot be read without it. It is called before the node deletes its identity.
func (d *daemon) copyIdentityToFormerManagerDirs() error {
	id, err := ca.Load(d.identityDir())
	if err != nil || !id.Autolock() { // there is no encrypted identity to copy
		return nil
	}
	dirs, err := d.dataDirs(formerManagerPrefix)
	for _, dir := range dirs {
		err = errors.Join(err, id.Save(filepath.Join(dir, "identity-"+model.ShortID(id.NodeID()))))
	}
	return err
}
