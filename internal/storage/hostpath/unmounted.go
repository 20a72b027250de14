package hostpath

import (
	"encoding/json"
	"os"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// If a share or a disk is not mounted, its mount point looks like an ordinary folder. So a node records on which file
// system it has seen each path.

type fileSystemRecord struct {
	fileSystem
	Since time.Time
}

func fileSystemFile(records, path string) string { return recordFile(records, path) + ".mount" }

func readFileSystem(records, path string) (r fileSystemRecord) {
	text, _ := os.ReadFile(fileSystemFile(records, path)) // paths on the root file system have none
	_ = json.Unmarshal(text, &r)
	return r
}

// recordFileSystem ignores errors, because a full disk must not stop tasks. The next change of the path tries again.
func recordFileSystem(records, path string, on fileSystem) {
	switch was := readFileSystem(records, path); {
	case on.Mountpoint == "" || on == was.fileSystem:
	case on.Mountpoint == "/":
		forgetFileSystem(records, path)
	default:
		text, _ := json.Marshal(fileSystemRecord{on, time.Now().UTC()})
		_ = writeRecord(fileSystemFile(records, path), text)
	}
}

func forgetFileSystem(records, path string) { _ = os.Remove(fileSystemFile(records, path)) }

// lostFileSystem reports whether a path has fallen back from its recorded file system to one that holds the mount point.
// Nothing can change there while that is covered. So files that are newer than the record were put there on purpose.
func lostFileSystem(records, path string, state model.BindState, s stamp, on fileSystem) (_ fileSystem, lost bool) {
	was := readFileSystem(records, path)
	isAbove := on.Mountpoint == "/" || (on.Mountpoint != "" && binds.Within(was.Mountpoint, on.Mountpoint))
	if was.Mountpoint == "" || was.Mountpoint == on.Mountpoint || !isAbove {
		return was.fileSystem, false
	}
	refilled := state == model.BindFilled && time.Unix(s.change.Sec, int64(s.change.Nsec)).After(was.Since)
	return was.fileSystem, !refilled
}
