package runner

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// A one-off task is the only task of a job from `swarmnet service run` (see model.RunOf). It starts at most once.
// Before the start, the node claims the task with a file that survives a power cut.

// keepClaimFor is the least age at which the claim of a task that is no longer assigned is deleted. A claim outlives
// its runner, because a daemon that starts with outdated assignments drops tasks and gets them again.
const keepClaimFor = 24 * time.Hour

// clientExpecter is implemented by an Executor that can hold the first output back for a client.
type clientExpecter interface {
	Expects(id model.TaskID) bool
}

// admitOneOff holds back the start of a one-off task until its client has attached, if it needs one. It fails the task
// if that has been claimed before. Otherwise it returns start, the decision to start the task.
func (r *runner) admitOneOff(want desired.Task, start task.Output) task.Output {
	run := want.Spec.RunOf
	switch {
	case run == nil:
		return start
	case r.starts.lastErr != nil: // there is no second attempt
		return rejected(r.starts.lastErr)
	}
	_, err := os.Stat(r.claimFile())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return rejected(err)
	}
	once := task.Once{Claimed: err == nil}
	if run.Attached { // it needs a client
		clients, ok := r.cfg.Executor.(clientExpecter)
		once.LacksClient = !ok || !clients.Expects(r.id)
		once.Waited = r.waits.client.elapsed()
		if left := task.ClientTimeout - once.Waited; left > 0 {
			r.stepAgainIn(left)
		}
	}
	return once.Decide(start)
}

func (r *runner) claimFile() string { return filepath.Join(r.cfg.ClaimDir, claimPrefix+string(r.id)) }

const claimPrefix = "run-"

// claimOneOff records that a one-off task is about to start, and deletes old claims. It ignores other tasks.
func (r *runner) claimOneOff(want desired.Task) error {
	if want.Spec.RunOf == nil {
		return nil
	}
	entries, _ := os.ReadDir(r.cfg.ClaimDir) // the write reports a broken directory
	for _, entry := range entries {
		id, isClaim := strings.CutPrefix(entry.Name(), claimPrefix)
		info, err := entry.Info()
		if isClaim && err == nil && time.Since(info.ModTime()) > keepClaimFor && !r.runners.Has(model.TaskID(id)) {
			_ = os.Remove(filepath.Join(r.cfg.ClaimDir, entry.Name())) // the next claim tries again
		}
	}
	if err := atomicfile.Write(r.claimFile(), nil, 0o600, atomicfile.SyncAndDir); err != nil {
		return fmt.Errorf("cannot record the start: %w", err)
	}
	return nil
}
