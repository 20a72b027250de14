package manager

import (
	"errors"
	"fmt"
	"os"
	"path"
	"strings"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/util/sealed"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
)

// With autolock, the node's key seals the data key of the log, and the unlock key seals the node's key. So a new unlock
// key changes only one file. A data key in either form can be read with a node's key in either form.

// openRaftIdentity reads a raft identity and opens its data key.
func openRaftIdentity(fsys vfs.FS, dir string, id *ca.Identity) (raftIdentity, error) {
	s, err := loadRaftIdentity(fsys, dir)
	if err != nil || s.SealedKey == nil {
		return s, err
	}
	key, err := id.ManagerKey()
	if err != nil {
		return raftIdentity{}, err
	}
	if s.Key, err = key.Open(s.SealedKey); err != nil {
		return raftIdentity{}, fmt.Errorf("%w: %s: %w", raftnode.ErrQuarantined, path.Join(dir, raftIdentityFile), err)
	}
	return s, nil
}

// saveAs saves the identity. If seal is set, the node's key seals the data key.
func (s raftIdentity) saveAs(fsys vfs.FS, dir string, id *ca.Identity, seal bool) error {
	s.SealedKey = nil
	if seal {
		key, err := id.ManagerKey()
		if err != nil {
			return err
		}
		s.Key, s.SealedKey = nil, key.Seal(nil, s.Key)
	}
	return wipeAfter(fsys, path.Join(dir, raftIdentityFile), func() error { return s.save(fsys, dir) })
}

// saveFor saves the identity, sealed if the node's key is.
func (s raftIdentity) saveFor(fsys vfs.FS, dir string, id *ca.Identity) error {
	return s.saveAs(fsys, dir, id, id != nil && id.Autolock())
}

// sealDataKeys seals or unseals the data keys in a manager's directory, including those of former logs.
func sealDataKeys(fsys vfs.FS, dataDir string, id *ca.Identity, seal bool) error {
	dirs, err := dataKeyDirs(fsys, dataDir)
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		s, err := openRaftIdentity(fsys, dir, id)
		if errors.Is(err, errNoRaftIdentity) || errors.Is(err, raftnode.ErrQuarantined) {
			continue // there is no key that this node can read
		}
		if err == nil && seal != (s.SealedKey != nil) {
			err = s.saveAs(fsys, dir, id, seal)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// dataKeyDirs returns the directories of a manager that may contain a raft identity.
func dataKeyDirs(fsys vfs.FS, dataDir string) ([]string, error) {
	names, err := fsys.List(dataDir)
	dirs := []string{dataDir}
	for _, name := range names {
		if name == "raft" || strings.HasPrefix(name, "raft-") && path.Ext(name) == "" {
			dirs = append(dirs, path.Join(dataDir, name))
		}
	}
	return dirs, err
}

// Erase removes the directory of a former manager, and overwrites its data keys.
func Erase(dataDir string) error {
	fsys := vfs.OS{}
	dirs, err := dataKeyDirs(fsys, dataDir)
	for _, dir := range dirs {
		name := path.Join(dir, raftIdentityFile)
		// Most directories have no such file. RemoveAll reports other errors.
		_ = wipeAfter(fsys, name, func() error { return errors.Join(fsys.Remove(name), fsys.SyncDir(dir)) })
	}
	return errors.Join(err, os.RemoveAll(dataDir))
}

// wipeAfter calls unlink, which must durably replace or remove a file. It then overwrites the former content.
func wipeAfter(fsys vfs.FS, name string, unlink func() error) error {
	former, err := fsys.Open(name)
	if err != nil {
		return unlink()
	}
	defer former.Close()
	if err := unlink(); err != nil {
		return err
	}
	if size, err := former.Size(); err == nil {
		sealed.Wipe(former, size)
	}
	return nil
}
