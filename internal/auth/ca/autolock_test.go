package ca

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// savedManagers returns two managers of one cluster, each with a directory.
func savedManagers(t testing.TB) (ids [2]*Identity) {
	c, err := NewCluster(model.DefaultClusterSpec(), time.Now())
	noError(t, err)
	for i := range ids {
		ids[i], _, err = FirstManager(c, "m", model.AvailabilityActive, time.Now())
		noError(t, err)
		noError(t, ids[i].Save(t.TempDir()))
	}
	return ids
}

// lockedCopy seals an identity and reads it from its disk.
func lockedCopy(t testing.TB, id *Identity) *Identity {
	noError(t, id.SetUnlockKey(NewUnlockKey()))
	locked, err := Load(id.dir)
	noError(t, err)
	return locked
}

func TestOnlyTheUnlockKeyOpensTheNodesKey(t *testing.T) {
	id := savedManagers(t)[0]
	former, err := os.Open(filepath.Join(id.dir, keyFile))
	noError(t, err)
	defer former.Close()
	locked := lockedCopy(t, id)
	if b, _ := io.ReadAll(former); len(b) == 0 || len(bytes.Trim(b, "\x00")) > 0 {
		t.Errorf("the former key file was not overwritten: %q", b)
	}
	if _, err := locked.ManagerKey(); !errors.Is(err, ErrLocked) || locked.AgentKey() != id.AgentKey() {
		t.Errorf("a locked node must have the agent's key alone: %v", err)
	}
	if err := locked.SetUnlockKey(""); !errors.Is(err, ErrLocked) {
		t.Errorf("unsealing a locked key: %v", err)
	}
	if err := locked.Unlock(NewUnlockKey()); !errors.Is(err, ErrWrongUnlockKey) || !locked.Locked() {
		t.Errorf("another key: %v", err)
	}
	noError(t, locked.Unlock(id.UnlockKey()))
	want, _ := id.ManagerKey()
	if got, _ := locked.ManagerKey(); got != want || got == id.AgentKey() {
		t.Error("the manager's key is wrong")
	}
}

func TestDelegateIsAWorkerOfItsOwnNode(t *testing.T) {
	ids := savedManagers(t)
	a, b := lockedCopy(t, ids[0]).now.Load().tls.Certificate, lockedCopy(t, ids[1]).now.Load().tls.Certificate
	shown := func(chain ...[]byte) tls.ConnectionState {
		certs, err := x509.ParseCertificates(bytes.Join(chain, nil))
		noError(t, err)
		return tls.ConnectionState{PeerCertificates: certs}
	}
	m := ids[1].now.Load()
	if p, err := m.client(shown(a...)); err != nil || p.Kind != KindWorker || p.Node != ids[0].NodeID() {
		t.Errorf("as a client: %+v, %v", p, err)
	}
	if m.server(shown(a...), func(model.NodeID) bool { return true }) == nil {
		t.Error("it is accepted as a server")
	}
	for name, chain := range map[string][][]byte{
		"alone": a[:1], "twice": {a[0], a[0], a[1]}, "of another node": {a[0], b[1]}, "of the root": {a[0], a[2]},
		"of another cluster": lockedCopy(t, savedManagers(t)[0]).now.Load().tls.Certificate,
	} {
		if p, err := m.client(shown(chain...)); err == nil {
			t.Errorf("%s: accepted as %+v", name, p)
		}
	}
}

func FuzzParseUnlockKey(f *testing.F) {
	f.Add(" " + NewUnlockKey() + "\r\n")
	f.Add(unlockKeyPrefix + "00")
	f.Fuzz(func(t *testing.T, s string) {
		key, err := ParseUnlockKey(s)
		if again, _ := ParseUnlockKey(key); err == nil && (again != key || len(key) != len(NewUnlockKey())) {
			t.Errorf("%q gives %q, and then %q", s, key, again)
		}
	})
}

func FuzzParseLockedKey(f *testing.F) {
	id := savedManagers(f)[0]
	b, err := json.Marshal(lockedCopy(f, id).now.Load().key.locked)
	noError(f, err)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		k, err := parseLockedKey(b)
		if err != nil {
			return
		}
		if k, err = k.opened(id.UnlockKey()); err == nil && k.agent != id.AgentKey() {
			t.Error("it opens to another key")
		}
	})
}
