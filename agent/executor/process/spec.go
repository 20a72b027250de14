package process

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// Names of the files in a task's directory.
const (
	specFile   = "spec.json"
	recordFile = "state.json"
	logFile    = "log"
	sockFile   = "shim.sock"
	shimLog    = "shim.log"
)

// etcFiles are the files of /etc that each task has. They have the same names in its directory.
var etcFiles = [...]string{"resolv.conf", "hosts", "hostname"}

// record is the state of a workload, stored in state.json.
type record struct {
	BootID    string         `json:"boot_id"`
	Run       uint64         `json:"run,omitempty"`
	Phase     executor.Phase `json:"phase"`
	ShimPID   int            `json:"shim_pid"` // in the daemon's pid namespace
	PID       int            `json:"pid"`      // of the command, in the daemon's pid namespace
	StartedAt time.Time      `json:"started_at,omitzero"`
	EndedAt   time.Time      `json:"ended_at,omitzero"`
	ExitCode  int            `json:"exit_code"`
	Err       string         `json:"err,omitempty"`
	Cause     model.Cause    `json:"cause,omitzero"`
	Stopping  bool           `json:"stopping,omitempty"`
	OOMKilled bool           `json:"oom_killed,omitempty"`
	Fenced    bool           `json:"fenced,omitempty"`
	Exiting   bool           `json:"exiting,omitempty"` // it has ended, and its exit status is awaited
	// For containers:
	// SharedPID replaces ShimPID for a shared shim, because older daemons kill that process to end one workload.
	SharedPID  int    `json:"shared_pid,omitempty"`
	StopSignal string `json:"stop_signal,omitempty"` // of the image

	Image *executor.ImageSettings `json:"image,omitempty"`
}

func readRecord(dir string) (record, error) {
	var r record
	err := readJSON(filepath.Join(dir, recordFile), &r)
	return r, err
}

func readJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// writeJSON replaces a file atomically.
func writeJSON(path string, v any, sync atomicfile.Sync) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, b, 0o600, sync)
}

// bootID returns the id of the current boot. Records of another boot describe processes that no longer exist.
func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return string(b[:max(0, len(b)-1)])
}
