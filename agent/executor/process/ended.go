package process

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// KeepOutput implements executor.Executor. It only has work if the log is outside the store, as with older shims.
func (e *Executor) KeepOutput(id model.TaskID, service model.ServiceID) error {
	store := e.keptLogs()
	if store.Dir == "" {
		return nil
	}
	err := store.moveIn(id, service, e.cfg.Policy.otherLogDirs(e.dir(id), id))
	if store.Dir == e.cfg.EndedDir {
		err = errors.Join(err, store.Trim(func(model.TaskID) bool { return false }))
	}
	return err
}

// keptLogs returns the store with the logs of removed workloads.
func (e *Executor) keptLogs() LogStore {
	if e.cfg.Policy.Logs.Dir == "" {
		return LogStore{Dir: e.cfg.EndedDir, Budget: leastLogs}
	}
	return e.cfg.Policy.Logs
}

// otherLogDirs returns the directories outside the store in which a shim may have written a workload's log.
func (p Policy) otherLogDirs(taskDir string, id model.TaskID) []string {
	if p.Containers == nil {
		return []string{taskDir}
	}
	return []string{taskDir, p.Containers.TaskDir(id)}
}

// moveIn moves the log in one of dirs into the store. Readers find it in at least one place at every moment.
func (s LogStore) moveIn(id model.TaskID, service model.ServiceID, dirs []string) error {
	for _, dir := range dirs {
		files := statLog(dir)
		if len(files) == 0 {
			continue
		}
		to := s.dirOf(id)
		// Every step runs, to save as much of the log as possible: a full disk may still take links.
		removeErr := s.Remove(id)
		mkdirErr := os.MkdirAll(to, 0o700)
		writeErr := os.WriteFile(filepath.Join(to, serviceFile), []byte(service), 0o600)
		err := cmp.Or(removeErr, mkdirErr, writeErr)
		for _, f := range files {
			linkErr := linkOrCopy(filepath.Join(dir, f.Name()), filepath.Join(to, f.Name()))
			err = cmp.Or(err, linkErr)
		}
		if err != nil {
			return err
		}
		for _, f := range files {
			_ = os.Remove(filepath.Join(dir, f.Name())) // otherwise it goes with the workload
		}
	}
	return nil
}

func linkOrCopy(from, to string) error {
	if os.Link(from, to) == nil {
		return nil
	}
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	return atomicfile.Stream(to, atomicfile.NoSync, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
}

// openEnded opens the log of a workload that was removed, or that ran before the boot.
func (e *Executor) openEnded(id model.TaskID) (*os.File, error) {
	if !filepath.IsLocal(string(id)) {
		return nil, os.ErrNotExist
	}
	dirs := e.cfg.Policy.otherLogDirs(e.dir(id), id)
	if store := e.keptLogs(); store.Dir != "" {
		dirs = append(dirs, store.dirOf(id))
	}
	entries, _ := os.ReadDir(e.cfg.EndedDir) // older daemons have kept logs there, as TASK.SERVICE
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), string(id)+".") {
			dirs = append(dirs, filepath.Join(e.cfg.EndedDir, entry.Name()))
		}
	}
	for _, dir := range dirs {
		if f, err := openLog(filepath.Join(dir, logFile)); !errors.Is(err, os.ErrNotExist) {
			return f, err
		}
	}
	return nil, os.ErrNotExist
}
