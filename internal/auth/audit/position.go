package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

// Position is the point in a cluster's history up to which the log has the changes. A manager applies its raft log
// again at each start, and must not repeat them.
type Position struct {
	Cluster         string
	Epoch, Revision uint64
}

// Position returns the last value of SetPosition. After a restart, it is the last one whose records were written.
func (l *Log) Position() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.position
}

// SetPosition notes that all changes up to p were added.
func (l *Log) SetPosition(p Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.position = p
	l.wakeWriter()
}

// loadPosition returns the zero Position if the file is missing or damaged.
func loadPosition(path string) (p Position) {
	if b, err := os.ReadFile(path); err != nil || json.Unmarshal(b, &p) != nil {
		return Position{}
	}
	return p
}

// save overwrites the file with a text of constant length, so that it needs no new block on a full disk.
func (p Position) save(path string) error {
	b, err := json.Marshal(p)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%-127s\n", b)
	return errors.Join(err, f.Close())
}
