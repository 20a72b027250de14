package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/swarmnet/swarmnet/internal/atomicfile"
)

// record is the saved state of a node in a cluster. Together with the identity, it is all that a restart needs.
type record struct {
	Addresses addresses
	// Managers are API addresses of managers, the newest first.
	Managers []string
	// Flags are the address flags of the daemon's last start. They are nil in records of the first version.
	Flags *addressFlags `json:",omitempty"`
	// OnlyAddr is set if the advertised address was the host's only one.
	OnlyAddr bool `json:",omitempty"`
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

// saveRecord replaces the record atomically. After a crash, the file has either the old or the new content.
func saveRecord(dataDir string, r record) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return writeFileSync(recordPath(dataDir), b)
}

func writeFileSync(path string, b []byte) error {
	if err := atomicfile.Write(path, b, 0o600, atomicfile.SyncAndDir); err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	return nil
}
