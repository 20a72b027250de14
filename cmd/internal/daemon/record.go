package daemon

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// record is the saved state of a node in a cluster. Together with the identity, it is all that a restart needs.
type record struct {
	Addresses addresses
	// Managers are API addresses of managers, the newest first.
	Managers []string
	// Flags are the address flags of the daemon's last start. They are nil in records of the first version.
	Flags *addressFlags `json:",omitempty"`
	// OnlyAddr is set while no other uplink than that of the advertised address has had an address of its family. Only
	// such a node may move to another interface.
	OnlyAddr bool `json:",omitempty"`
	// Links are the interfaces that last had the advertised address and the VTEP.
	Links addressLinks `json:",omitzero"`
	// Lost are former addresses that the host has lost. The node returns to one if the host has it again.
	Lost lostAddrs `json:",omitzero"`
	// OutboundOnly is set if the node has joined as a worker that needs no open port and no fixed address.
	OutboundOnly bool `json:",omitempty"`
	// FollowsRoute is set if an outbound-only node has joined without an address. It then advertises the source address
	// of its route to the managers.
	FollowsRoute bool `json:",omitempty"`
	// SwarmPort is set if the node was set up through Docker's API, as by `docker swarm init`. Its manager then also
	// listens on Docker Swarm's port 2377.
	SwarmPort bool `json:",omitempty"`
}

func recordPath(dataDir string) string { return filepath.Join(dataDir, "node.json") }

// loadRecord reads the record. ok is false if the node is in no cluster.
func loadRecord(dataDir string) (r record, ok bool, err error) {
	b, err := os.ReadFile(recordPath(dataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return record{}, false, nil
	}
	if err != nil {
		return record{}, false, fmt.Errorf("cannot read the node's record: %w", err)
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return record{}, false, fmt.Errorf("%s is damaged (%v): restore it from a backup; "+
			"or move it aside, start the daemon and join the cluster again", recordPath(dataDir), err)
	}
	return r, true, nil
}

// StoredAssignments reads the node's last assignments without a daemon.
func StoredAssignments(dataDir string) (model.AssignmentSet, error) {
	id, err := ca.Load(filepath.Join(dataDir, "identity"))
	if err != nil {
		return model.AssignmentSet{}, err
	}
	return session.Load(filepath.Join(dataDir, "agent", "assignments"), id.AgentKey())
}

// saveRecord replaces the record atomically, unless it is unchanged. After a crash, the file has either the old or the
// new content. On a full disk, it overwrites the file, because a daemon must start there, too.
func saveRecord(dataDir string, r record) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	path := recordPath(dataDir)
	old, _ := os.ReadFile(path)
	if bytes.Equal(bytes.TrimSpace(old), b) {
		return nil
	}
	err = writeFileSync(path, b)
	if atomicfile.DiskFull(err) && max(len(old), len(b)) <= sectorSize {
		// overwrite does not truncate, so spaces cover the rest of a longer old record.
		padding := bytes.Repeat([]byte(" "), max(0, len(old)-len(b)))
		if overwrite(path, append(b, padding...)) == nil {
			return nil
		}
	}
	return err
}

// sectorSize is the number of bytes that a disk writes atomically.
const sectorSize = 512

// overwrite writes to the beginning of an existing file, which needs no new block on most file systems.
func overwrite(path string, b []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_SYNC, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Close())
}

func writeFileSync(path string, b []byte) error {
	if err := atomicfile.Write(path, b, 0o600, atomicfile.SyncAndDir); err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	return nil
}
