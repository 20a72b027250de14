package ca

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/swarmnet/swarmnet/internal/util/sealed"
)

var (
	// ErrLocked reports that the node's key is needed, and the unlock key has not been given yet.
	ErrLocked = errors.New("this manager is locked")
	// ErrWrongUnlockKey reports that the node's key was sealed with another unlock key.
	ErrWrongUnlockKey = errors.New("this key does not unlock the node")
)

// Autolock reports whether the node's key is stored sealed.
func (id *Identity) Autolock() bool { return id.now.Load().key.locked != nil }

// Locked reports whether the node's key still needs the unlock key. Until then, the identity has a worker's rights.
func (id *Identity) Locked() bool { return id.now.Load().key.private == nil }

// UnlockKey returns the key that seals the node's key. It is empty without autolock, and while the node is locked.
func (id *Identity) UnlockKey() string { return id.now.Load().key.unlockKey }

// AgentKey returns the key for the agent's data. A locked node has it, too.
func (id *Identity) AgentKey() sealed.Key { return id.now.Load().key.agent }

// ManagerKey returns the key for the manager's data, or ErrLocked.
func (id *Identity) ManagerKey() (sealed.Key, error) {
	if id.Locked() {
		return sealed.Key{}, ErrLocked
	}
	return id.now.Load().key.manager, nil
}

// Unlock opens the node's key in memory, if it is locked. The files do not change.
func (id *Identity) Unlock(unlockKey string) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if !id.Locked() {
		return nil
	}
	key, err := id.now.Load().key.opened(unlockKey)
	if err != nil {
		return err
	}
	return id.useKey(key)
}

// SetUnlockKey stores the node's key sealed with unlockKey, or unsealed if that is empty. It replaces one file, so
// after a power failure either the former unlock key or the new one opens it.
func (id *Identity) SetUnlockKey(unlockKey string) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.Locked() {
		return ErrLocked
	}
	key, err := id.now.Load().key.sealedWith(unlockKey)
	if err == nil && id.dir != "" {
		err = replaceKeyFile(filepath.Join(id.dir, keyFile), key)
	}
	if err != nil {
		return fmt.Errorf("cannot store the node's key: %w", err)
	}
	return id.useKey(key)
}

// useKey replaces the form of the key. The caller holds id.mu.
func (id *Identity) useKey(key nodeKey) error {
	old := id.now.Load()
	m, err := newMaterial(key, old.certPEM, id.RootCert())
	if err != nil {
		return err
	}
	m.newerRoot = old.newerRoot
	m.outdated.Store(old.outdated.Load())
	id.now.Store(m)
	return nil
}

// replaceKeyFile replaces the key file. It then overwrites the former one, so that free blocks do not keep the key.
func replaceKeyFile(path string, key nodeKey) error {
	b, err := key.encode()
	if err != nil {
		return err
	}
	former, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return replaceFile(path, b, 0o600)
	}
	defer former.Close()
	if err := replaceFile(path, b, 0o600); err != nil {
		return err
	}
	if st, err := former.Stat(); err == nil {
		sealed.Wipe(former, st.Size())
	}
	return nil
}
