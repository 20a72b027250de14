package process

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
)

const (
	// LogSize is the size in bytes of a log file in memory. A full file becomes log.1, and a new one starts.
	LogSize = limits.SmallLogSize
	// reservedInodes is the number of inodes that logs leave free.
	reservedInodes = 64
)

var errReserve = errors.New("the disk is nearly full")

// logReserve returns the bytes that logs leave free, because a manager needs them for its Raft log and a snapshot.
func logReserve(disk diskspace.Usage) int64 {
	return min(max(disk.Size/20, 64<<20), 512<<20, disk.Size/2)
}

// olderLog returns the path that a log file has after n rotations.
func olderLog(path string, n uint32) string {
	if n == 0 {
		return path
	}
	return fmt.Sprint(path, ".", n)
}

// logFiles is the logTarget that writes and rotates the files of a log. It opens the newest one for each batch, because
// the daemon may delete or replace any of them.
type logFiles struct {
	spec logSpec
	root *os.Root
	disk *os.File  // root, for its free space
	path string    // of the newest file, in root
	last time.Time // of the last record that was written
}

func openLogFiles(taskDir string, spec logSpec) (*logFiles, error) {
	parent, name := filepath.Split(spec.Dir)
	root, err := os.OpenRoot(cmp.Or(parent, taskDir))
	if err != nil {
		return nil, err
	}
	disk, err := root.Open(".")
	if err != nil {
		root.Close()
		return nil, err
	}
	return &logFiles{spec: spec, root: root, disk: disk, path: filepath.Join(name, logFile)}, nil
}

func (l *logFiles) close() {
	l.root.Close()
	l.disk.Close()
}

func (l *logFiles) put(records []byte, urgent bool) (written int, err error) {
	if !urgent && l.atReserve() {
		return 0, errReserve
	}
	for written < len(records) && err == nil {
		var n int
		n, err = l.fill(records[written:])
		written += n
	}
	return written, err
}

func (l *logFiles) atReserve() bool {
	disk, _ := diskspace.OfFile(l.disk) // an unknown size is no limit
	return disk.Free < logReserve(disk) || disk.FreeInodes < min(reservedInodes, disk.Inodes/2)
}

// fill writes the records that fit into the newest file, or rotates it if none does.
func (l *logFiles) fill(records []byte) (int, error) {
	f, err := l.open()
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, err
	}
	head := l.head(f, size)
	room := int64(cmp.Or(l.spec.Limits.MaxSizeBytes, LogSize)) - size - int64(len(head)+len(markContinued))
	if size == 0 {
		room = max(room, int64(bytes.IndexByte(records, '\n')+1))
	}
	records = wholeRecords(records, room)
	if len(records) == 0 {
		return 0, l.rotate(f, head)
	}
	text := records
	if head != nil {
		text = append(head, records...)
	}
	if _, err := f.Write(text); err != nil {
		_ = f.Truncate(size) // half a record would spoil the next one
		return 0, err
	}
	last, _ := parseRecord(records[len(wholeRecords(records, int64(len(records)-1))):])
	l.last = last.At
	return len(records), nil
}

// open opens the newest file. It creates the directory only now, so that no start waits for the disk.
func (l *logFiles) open() (*os.File, error) {
	const flags = os.O_RDWR | os.O_CREATE | os.O_APPEND
	if !l.last.IsZero() {
		if f, err := l.root.OpenFile(l.path, flags, 0o600); err == nil {
			return f, nil
		}
	}
	dir := filepath.Dir(l.path)
	if err := l.root.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if service := l.spec.Source.ServiceID; service != "" {
		_ = l.root.WriteFile(filepath.Join(dir, serviceFile), []byte(service), 0o600) // or it counts as a sandbox
	}
	return l.root.OpenFile(l.path, flags, 0o600)
}

// head returns the text that must precede the next line of f, or nil.
func (l *logFiles) head(f *os.File, size int64) []byte {
	switch {
	case size == 0 && !l.last.IsZero():
		return appendMarkAfter(nil, l.last)
	case size > 0 && l.last.IsZero():
		var end [1]byte
		if _, err := f.ReadAt(end[:], size-1); err == nil && end[0] != '\n' { // a power failure has cut a record
			return []byte{'\n'}
		}
	}
	return nil
}

// rotate replaces the newest file with an empty one.
func (l *logFiles) rotate(full *os.File, head []byte) error {
	next := l.path + ".new"
	if err := l.root.WriteFile(next, nil, 0o600); err != nil {
		return err
	}
	_, _ = full.Write(append(head, markContinued...)) // only a follower of a removed log needs it
	for n := cmp.Or(l.spec.Limits.MaxFiles, limits.SmallLogFiles) - 1; n > 0; n-- {
		_ = l.root.Rename(olderLog(l.path, n-1), olderLog(l.path, n)) // it may not exist yet
	}
	return l.root.Rename(next, l.path)
}
