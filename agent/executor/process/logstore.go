package process

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// logsLink is the entry of a task's directory that leads to its log files, if they are on disk.
	logsLink = "logs"
	// serviceFile is beside the log files of a service's task, and has the id of the service.
	serviceFile = "service"
	// filesPerBudget limits the size of a log file, because Trim frees the space of running workloads file by file.
	filesPerBudget = 16
)

// LogStore keeps the logs of a node's workloads on disk. They outlast Executor.Remove and reboots.
type LogStore struct {
	// Dir has a directory for each workload with output. If it is empty, logs stay in the tasks' directories.
	Dir string
	// Budget limits the bytes of all logs. 0 means a tenth of the file system, and at most 4 GiB.
	Budget int64
	// Journal makes new workloads copy their output to journald.
	Journal bool
}

func (s LogStore) dirOf(id model.TaskID) string { return filepath.Join(s.Dir, string(id)) }

func (s LogStore) budget(disk diskspace.Usage) int64 {
	const most = 4 << 30
	return cmp.Or(s.Budget, min(disk.Size/10, most), most)
}

// IDs returns the workloads that have a log.
func (s LogStore) IDs() (ids []model.TaskID) {
	entries, _ := os.ReadDir(s.Dir) // it is missing until a workload starts
	for _, e := range entries {
		if e.IsDir() && e.Name() != "lost+found" {
			ids = append(ids, model.TaskID(e.Name()))
		}
	}
	return ids
}

// Remove deletes the log of a workload, if it has one.
func (s LogStore) Remove(id model.TaskID) error {
	if s.Dir == "" || id == "" {
		return nil
	}
	return os.RemoveAll(s.dirOf(id))
}

// limits fits the limits of a workload into the budget. Large files become several smaller ones.
func (s LogStore) limits(own model.LogLimits) model.LogLimits {
	own = limits.LogWithDefaults(own)
	disk, _ := diskspace.Of(s.Dir) // an unknown size is no limit
	budget := uint64(s.budget(disk))
	total := min(own.MaxSizeBytes*uint64(own.MaxFiles), budget)
	size := min(own.MaxSizeBytes, max(budget/filesPerBudget, LogSize))
	return model.LogLimits{MaxSizeBytes: size, MaxFiles: uint32(max(total/size, 1))}
}

// prepareLog chooses the place of a workload's log, and links it to the task's directory. If the store cannot be used,
// the log stays in that directory, because a full disk must not prevent the start. It is small there, as
// it takes memory.
func (p Policy) prepareLog(dir string, spec executor.Spec) (logSpec, error) {
	log := logSpec{Journal: p.Logs.Journal, Source: spec.Source}
	var limits model.LogLimits
	if spec.Container != nil {
		limits = spec.Container.Log
	}
	switch {
	case spec.Container != nil && spec.Container.NoLog:
		return logSpec{Off: true}, nil
	case p.Logs.Dir == "" && limits != model.LogLimits{}:
		log.Dir = p.Containers.TaskDir(spec.ID)
		if err := os.MkdirAll(log.Dir, 0o700); err != nil {
			return log, err
		}
	case os.MkdirAll(p.Logs.Dir, 0o700) == nil && p.Logs.moveIn(spec.ID, "", p.otherLogDirs(dir, spec.ID)) == nil:
		log.Dir = p.Logs.dirOf(spec.ID)
	default:
		return log, nil
	}
	log.Limits = p.Logs.limits(limits)
	return log, os.Symlink(log.Dir, filepath.Join(dir, logsLink))
}

// logPath returns the path of the newest log file of the task in dir.
func logPath(dir string) string {
	if disk, err := os.Readlink(filepath.Join(dir, logsLink)); err == nil {
		dir = disk
	}
	return filepath.Join(dir, logFile)
}
