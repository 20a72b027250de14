package manager

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/model"
)

// raftIdentity is a manager's identity in the raft group. It is stored separately from the log. It is written before
// the log is created, so that a log is never opened with another id or key.
type raftIdentity struct {
	ID  uint64 // the member's raft id
	Key []byte // 32 bytes; encrypts the log and the snapshots
	// SealedKey replaces Key in the file if autolock is on: see openRaftIdentity.
	SealedKey []byte `json:",omitempty"`
	// Dir is the directory of the log and the snapshots, relative to the manager's directory; default: raft.
	Dir string `json:",omitempty"`
	// Former lists the other managers of the cluster from before this manager formed a new group. It notifies them.
	Former []formerManager `json:",omitempty"`
}

type formerManager struct {
	Node model.NodeID
	Addr string // HOST:PORT
}

// raftDir returns the directory of the log and the snapshots.
func (s raftIdentity) raftDir(dataDir string) string {
	return path.Join(dataDir, cmp.Or(s.Dir, "raft"))
}

const raftIdentityFile = "seat.json"

// errNoRaftIdentity reports that the manager has never joined a group.
var errNoRaftIdentity = errors.New("the manager has not joined a group")

func newRaftIdentity(id uint64) raftIdentity {
	s := raftIdentity{ID: id, Key: make([]byte, 32)}
	rand.Read(s.Key) // never fails: crypto/rand ends the process instead
	return s
}

// inNewDir returns the identity with a directory that does not contain a log.
func (s raftIdentity) inNewDir(fsys vfs.FS, dataDir string) raftIdentity {
	if hasLog(fsys, s.raftDir(dataDir)) {
		s.Dir = fmt.Sprintf("raft-%x", sha256.Sum256(s.Key))[:13]
	}
	return s
}

func hasLog(fsys vfs.FS, raftDir string) bool {
	names, err := fsys.List(path.Join(raftDir, "log"))
	return err != nil || len(names) > 0
}

func loadRaftIdentity(fsys vfs.FS, dir string) (raftIdentity, error) {
	name := path.Join(dir, raftIdentityFile)
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return raftIdentity{}, errNoRaftIdentity
	}
	if err != nil {
		return raftIdentity{}, fmt.Errorf("cannot read %s: %w", name, err)
	}
	var s raftIdentity
	if err := json.Unmarshal(b, &s); err != nil || s.ID == 0 || len(s.Key) != 32 && s.SealedKey == nil {
		return raftIdentity{}, fmt.Errorf("%w: %s is damaged", raftnode.ErrQuarantined, name)
	}
	return s, nil
}

// save writes the identity atomically: after a crash, the file contains either the old seat or the new one.
func (s raftIdentity) save(fsys vfs.FS, dir string) error {
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	name := path.Join(dir, raftIdentityFile)
	if err := replaceFile(fsys, name, b); err != nil {
		return fmt.Errorf("cannot write %s: %w", name, err)
	}
	return nil
}

func replaceFile(fsys vfs.FS, name string, b []byte) error {
	if err := fsys.MkdirAll(path.Dir(name)); err != nil {
		return err
	}
	f, err := fsys.Create(name + ".tmp")
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(b, 0); err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = fsys.Rename(name+".tmp", name)
	}
	if err == nil {
		err = fsys.SyncDir(path.Dir(name))
	}
	return err
}
