package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// tunnelKeys has the node's private WireGuard keys. The node reports a new key first, and uses it when it comes back in
// the assignments. So all nodes change at the same time, and the old key keeps working while no manager answers.
type tunnelKeys struct {
	path string

	mu     sync.Mutex
	stored storedKeys
	public wgtypes.Key // of stored.Newest
}

// storedKeys is the content of the key file.
type storedKeys struct {
	Newest     []byte
	Previous   []byte    // until the managers have Newest
	Since      time.Time // start of Newest's lifetime; zero: the node's first key is not in use yet
	Generation uint64    // Encryption.KeyGeneration at that time
}

// loadTunnelKeys reads the key file. If it is missing or damaged, the node gets a new key.
func loadTunnelKeys(path string) (*tunnelKeys, error) {
	k := &tunnelKeys{path: path}
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("WireGuard key: %w", err)
	}
	if json.Unmarshal(b, &k.stored) == nil && len(k.stored.Newest) == wgtypes.KeyLen {
		k.public = wgtypes.Key(k.stored.Newest).PublicKey()
		return k, nil
	}
	key, err := wgtypes.GeneratePrivateKey()
	// rotateIfDue saves the key when it comes into use.
	k.stored, k.public = storedKeys{Newest: key[:]}, key.PublicKey()
	return k, err
}

// publicKey returns the public key for the node's description.
func (k *tunnelKeys) publicKey() []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	return bytes.Clone(k.public[:])
}

// privateKeyFor returns the private key of a public one. For an unknown one, it returns the newest.
func (k *tunnelKeys) privateKeyFor(public [32]byte) [32]byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	if old, err := wgtypes.NewKey(k.stored.Previous); err == nil && old.PublicKey() == public {
		return old
	}
	return [32]byte(k.stored.Newest)
}

// rotateIfDue replaces the key if that is due, and reports whether it did.
func (k *tunnelKeys) rotateIfDue(set model.AssignmentSet, now time.Time) (replaced bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, generation := k.stored, set.Cluster.Encryption.KeyGeneration
	switch {
	case !bytes.Equal(set.Nodes[set.Self].Description.WireGuardPubKey, k.public[:]):
		// The newest key has not come back in the assignments yet.
	case s.Since.IsZero(): // the first key has come into use
		err = k.save(storedKeys{Newest: s.Newest, Since: now, Generation: generation})
	case s.Generation != generation || now.Sub(s.Since).Abs() >= k.lifetime(set):
		// A new generation makes all nodes replace their keys. Abs covers a clock that was set back.
		var key wgtypes.Key
		if key, err = wgtypes.GeneratePrivateKey(); err == nil {
			err = k.save(storedKeys{Newest: key[:], Previous: s.Newest, Since: now, Generation: generation})
		}
		replaced = err == nil
	case s.Previous != nil: // the managers have the newest key, so the old one can go
		s.Previous = nil
		err = k.save(s)
	}
	return replaced, err
}

// lifetime returns how long the key is used. It is up to an eighth below the setting, so that nodes take turns. It is
// twice as long while a node is away, because its tasks may still run and it would not learn the new key.
func (k *tunnelKeys) lifetime(set model.AssignmentSet) time.Duration {
	d := set.Cluster.Encryption.KeyLifetime
	d -= d / 8 / 256 * time.Duration(k.public[0]) // the key's first byte serves as a random number from 0 to 255
	for _, n := range set.Nodes {
		if n.Status.State != model.NodeReady {
			return max(d, 2*d) // 2*d may overflow
		}
	}
	return d
}

// save replaces the file durably, and then the keys in memory.
func (k *tunnelKeys) save(s storedKeys) error {
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(k.path, b, 0o600, atomicfile.SyncAndDir); err != nil {
		return err
	}
	k.stored, k.public = s, wgtypes.Key(s.Newest).PublicKey()
	return nil
}

// rotateKey replaces the node's WireGuard key if that is due, and reports the new one.
func (a *Agent) rotateKey(r session.Reading) {
	a.planning.keyErr = nil
	if a.parts.tunnelKeys == nil || !r.Live || !overlay.HasTunnel(r.Set) {
		return
	}
	replaced, err := a.parts.tunnelKeys.rotateIfDue(r.Set, time.Now())
	if err != nil {
		a.planning.keyErr = fmt.Errorf("cannot save the WireGuard key: %w", err)
	}
	if replaced {
		a.cfg.Logger.Info("replacing the WireGuard key")
		a.session.Describe() // the node's description has the new public key
	}
}
