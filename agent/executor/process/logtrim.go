package process

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// logTail is the size of the end of a log, which Trim deletes last. Each log counts for at least as much, which
	// limits their number.
	logTail = 32 << 10
	// leastLogs is the size of the logs that stay on a short disk, because they may explain its failures.
	leastLogs = 32 << 20
)

// storedLog is the log of one workload, as Trim sees it.
type storedLog struct {
	dir     string
	files   []int64 // their sizes, the newest first
	written time.Time
	running bool
}

// logGroup has the logs of a service or of one sandbox, the oldest first.
type logGroup struct {
	logs []*storedLog
	size int64
}

// Trim deletes output until the rest fits into the budget. If the disk is short, it deletes more. It always takes
// from the service that uses the most space, so that neither a crash loop nor a chatty task displaces other logs.
func (s LogStore) Trim(running func(model.TaskID) bool) error {
	disk, _ := diskspace.Of(s.Dir) // an unknown size is no limit
	return s.trim(disk, running)
}

func (s LogStore) trim(disk diskspace.Usage, running func(model.TaskID) bool) (failed error) {
	groups, total := s.groups(running)
	budget := s.budget(disk)
	goal := total - disk.Shortfall()
	if disk.FewInodes() {
		goal = 0
	}
	goal = min(max(goal, min(leastLogs, budget/4)), budget)
	for total > goal && len(groups) > 0 {
		g := slices.MaxFunc(groups, func(a, b *logGroup) int { return cmp.Compare(a.size, b.size) })
		total -= g.size
		shrunk, err := g.shrink(total+g.size > budget)
		failed = cmp.Or(failed, err)
		if shrunk && err == nil {
			total += g.measure()
		} else { // the others must not make up for it
			groups = slices.DeleteFunc(groups, func(other *logGroup) bool { return other == g })
		}
	}
	return failed
}

// groups reads the store. The group with the oldest log comes first.
func (s LogStore) groups(running func(model.TaskID) bool) (groups []*logGroup, total int64) {
	var logs []*storedLog
	for _, id := range s.IDs() {
		l := &storedLog{dir: s.dirOf(id), running: running(id)}
		for i, f := range statLog(l.dir) {
			l.files = append(l.files, f.Size())
			if i == 0 {
				l.written = f.ModTime()
			}
		}
		logs = append(logs, l)
	}
	slices.SortStableFunc(logs, func(a, b *storedLog) int { return a.written.Compare(b.written) })
	byService := map[string]*logGroup{}
	for _, l := range logs {
		service, _ := os.ReadFile(filepath.Join(l.dir, serviceFile)) // a sandbox has none
		key := cmp.Or(string(service), l.dir)
		if byService[key] == nil {
			byService[key] = &logGroup{}
			groups = append(groups, byService[key])
		}
		byService[key].logs = append(byService[key].logs, l)
	}
	for _, g := range groups {
		total += g.measure()
	}
	return groups, total
}

// statLog returns the files of the log in dir, the newest first.
func statLog(dir string) (files []os.FileInfo) {
	for n := uint32(0); ; n++ {
		st, err := os.Stat(olderLog(filepath.Join(dir, logFile), n))
		if err != nil {
			return files
		}
		files = append(files, st)
	}
}

func (g *logGroup) measure() int64 {
	g.size = 0
	for _, l := range g.logs {
		g.size += max(l.size(), logTail)
	}
	return g.size
}

// shrink deletes the least valuable part of the group's output. It returns false if nothing may be deleted.
func (g *logGroup) shrink(overBudget bool) (bool, error) {
	for _, l := range g.logs {
		if l.size() > logTail && (!l.running || len(l.files) > 1) {
			return true, l.shorten()
		}
	}
	var ended []int
	for i, l := range g.logs {
		switch {
		case !l.running:
			ended = append(ended, i)
		case overBudget && l.size() > logTail:
			return true, l.replaceOldest(appendMarkAfter(nil, time.Now())) // a follower would see a tail twice
		default: // it stays, and ended tasks must not make up for it
			g.logs = slices.Delete(g.logs, i, i+1)
			return true, nil
		}
	}
	if len(ended) == 0 {
		return false, nil
	}
	i := ended[0]
	if len(ended) > 2 {
		i = ended[1] // the first failure of a series tells the most
	}
	dir := g.logs[i].dir
	g.logs = slices.Delete(g.logs, i, i+1)
	return true, os.RemoveAll(dir)
}

func (l *storedLog) size() (size int64) {
	for _, f := range l.files {
		size += f
	}
	return size
}

func (l *storedLog) oldest() string {
	return olderLog(filepath.Join(l.dir, logFile), uint32(len(l.files)-1))
}

// shorten deletes the oldest file. If the workload has ended, the part of it that belongs to the log's tail stays.
func (l *storedLog) shorten() error {
	last := len(l.files) - 1
	if excess := l.size() - logTail; !l.running && excess < l.files[last] {
		if rest := recordsAfter(l.oldest(), excess); rest != nil && l.replaceOldest(rest) == nil {
			return nil
		}
	}
	err := os.RemoveAll(l.oldest())
	l.files = l.files[:last]
	return err
}

func (l *storedLog) replaceOldest(text []byte) error {
	if err := atomicfile.Write(l.oldest(), text, 0o600, atomicfile.NoSync); err != nil {
		return err
	}
	l.files[len(l.files)-1] = int64(len(text))
	return os.Chtimes(l.oldest(), time.Time{}, l.written)
}

// recordsAfter returns the text of a log file, shorter by at least skip bytes, with a mark for the missing records. It
// returns nil if no record is left.
func recordsAfter(path string, skip int64) []byte {
	const markSize = 64 // at most
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	text, _ := io.ReadAll(io.NewSectionReader(f, skip+markSize, logTail))
	_, text, _ = bytes.Cut(text, []byte{'\n'})
	text = wholeRecords(text, logTail)
	first, ok := parseRecord(text)
	if !ok {
		return nil
	}
	return append(appendMarkAfter(nil, first.At.Add(-1)), text...)
}
