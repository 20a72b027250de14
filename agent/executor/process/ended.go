package process

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/atomicfile"
)

const (
	// endedSize limits the output of all ended tasks of a node, in octets.
	endedSize = 32 << 20
	// endedMinSize is the least size that a task counts for. It limits the number of directories.
	endedMinSize = 32 << 10
)

// KeepOutput implements executor.Executor. It makes hard links in EndedDir/TASK.SERVICE, so that readers find the
// output at every moment.
func (e *Executor) KeepOutput(id swarmnet.TaskID, service swarmnet.ServiceID) error {
	if size, _ := logUsage(filepath.Dir(logPath(e.dir(id)))); size == 0 || e.cfg.EndedDir == "" {
		return nil
	}
	e.endedMu.Lock()
	defer e.endedMu.Unlock()
	dir := filepath.Join(e.cfg.EndedDir, string(id)+"."+string(service))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if path := logPath(e.dir(id)); filepath.Dir(path) != e.dir(id) {
		return errors.Join(copyEndOfLog(path, filepath.Join(dir, logFile)), trimEnded(e.cfg.EndedDir))
	}
	for _, name := range []string{logFile + ".1", logFile} {
		err := os.Link(filepath.Join(e.dir(id), name), filepath.Join(dir, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, os.ErrExist) {
			return err
		}
	}
	return trimEnded(e.cfg.EndedDir)
}

// copyEndOfLog copies as much of a log on disk as other tasks have.
func copyEndOfLog(from, to string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	r, closeOlder := lastOfLog(f, logFiles*LogSize)
	defer closeOlder()
	text, err := io.ReadAll(io.LimitReader(r, logFiles*LogSize))
	if err != nil {
		return err
	}
	if first, ok := parseRecord(text); ok && len(text) > logFiles*LogSize-maxRecord { // it was cut
		text = append(appendMarkAfter(nil, first.At.Add(-1)), text...)
	}
	return atomicfile.Write(to, text, 0o600, atomicfile.NoSync)
}

// openEnded opens the log that KeepOutput has kept of a task.
func (e *Executor) openEnded(id swarmnet.TaskID) (*os.File, error) {
	entries, err := os.ReadDir(e.cfg.EndedDir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), string(id)+".") {
			return os.Open(filepath.Join(e.cfg.EndedDir, entry.Name(), logFile))
		}
	}
	return nil, os.ErrNotExist
}

// logUsage returns the size of the log files in dir, and the time of the last output.
func logUsage(dir string) (size int64, written time.Time) {
	for _, name := range []string{logFile + ".1", logFile} {
		if st, err := os.Stat(filepath.Join(dir, name)); err == nil {
			size, written = size+st.Size(), st.ModTime()
		}
	}
	return size, written
}

// trimEnded deletes output until the rest fits into endedSize. It takes the oldest task of the service that uses the
// most space. So a service that fails again and again does not displace the output of the others.
func trimEnded(root string) error {
	entries, err := os.ReadDir(root)
	if err != nil {
		return err
	}
	type output struct {
		dir, service string
		size         int64
		written      time.Time
	}
	var all []output
	var total int64
	used := map[string]int64{}
	for _, entry := range entries {
		dir := filepath.Join(root, entry.Name())
		size, written := logUsage(dir)
		o := output{dir, filepath.Ext(dir), max(size, endedMinSize), written}
		all = append(all, o)
		used[o.service] += o.size
		total += o.size
	}
	slices.SortStableFunc(all, func(a, b output) int { return a.written.Compare(b.written) })
	for total > endedSize {
		next := 0
		for i, o := range all {
			if used[o.service] > used[all[next].service] {
				next = i
			}
		}
		o := all[next]
		if err := os.RemoveAll(o.dir); err != nil {
			return err
		}
		used[o.service] -= o.size
		total -= o.size
		all = slices.Delete(all, next, next+1)
	}
	return nil
}
