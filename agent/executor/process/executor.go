package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/signals"
	"github.com/swarmnet/swarmnet/model"
)

// Config is the configuration of an Executor.
type Config struct {
	// Dir contains the directories of the tasks. It may be on a tmpfs.
	Dir string
	// EndedDir contains the output that KeepOutput has kept without a Policy.Logs. It may be empty.
	EndedDir string
	// Changed is called after each change of a workload's status. It must not block.
	Changed func(model.TaskID)
	Logger  *slog.Logger
	Policy  Policy
}

// Executor is the daemon's side. It starts shims and adopts existing ones. All state is in the shims.
type Executor struct {
	cfg   Config
	wg    sync.WaitGroup // goroutines that read from shims
	shims shimPool

	mu       sync.Mutex
	held     map[model.TaskID]*holding
	expected map[model.TaskID][]chan struct{} // see Expect

	specMu sync.RWMutex // keeps SetLimits from overwriting the spec file of a later run
}

var _ executor.Executor = (*Executor)(nil)

// New adopts all workloads in cfg.Dir.
func New(cfg Config) (*Executor, error) {
	if cfg.Changed == nil {
		cfg.Changed = func(model.TaskID) {}
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	if err := cfg.Policy.Cgroup.Restore(); err != nil {
		cfg.Logger.Warn("a workload may have lost settings of its cgroups: restart it", "err", err)
	}
	e := &Executor{cfg: cfg, held: map[model.TaskID]*holding{}}
	var g errgroup.Group
	g.SetLimit(parallelAdoptions)
	for _, entry := range entries {
		g.Go(func() error { return e.adopt(model.TaskID(entry.Name())) })
	}
	return e, g.Wait()
}

// Close disconnects from all shims. They keep running with their workloads.
func (e *Executor) Close() {
	e.mu.Lock()
	for _, h := range e.held {
		h.letGo()
	}
	e.mu.Unlock()
	e.wg.Wait()
	e.shims.close()
}

func (e *Executor) dir(id model.TaskID) string { return filepath.Join(e.cfg.Dir, string(id)) }

// adopt adds a workload that an earlier daemon started.
func (e *Executor) adopt(id model.TaskID) error {
	dir := e.dir(id)
	conn, dialErr := dial(dir)
	if dialErr == nil {
		h := newHolding(id, dir, conn)
		if h.presumeStalled() {
			e.cfg.Logger.Warn("the shim of a task does not answer: the task stays", "task", model.ShortID(id))
		}
		if h.stalled.Load() || h.hello() == nil {
			e.restoreLimits(id)
			h.dropMounts()
			e.hold(h)
			return nil
		}
		conn.Close()
	}
	dropMounts(dir)
	rec, err := readRecord(dir)
	if errors.Is(err, os.ErrNotExist) { // it was prepared but never started
		_ = removeCgroup(dir) // a cgroup that stays must not keep the daemon from starting
		return os.RemoveAll(dir)
	}
	if err != nil {
		rec = record{Err: err.Error()}
	}
	h := newHolding(id, dir, nil)
	h.finish(rec)
	e.hold(h)
	return nil
}

// hold adds a workload and follows its record until its shim ends.
func (e *Executor) hold(h *holding) {
	e.mu.Lock()
	e.held[h.id] = h
	e.mu.Unlock()
	if h.conn == nil {
		e.cfg.Changed(h.id)
		return
	}
	followed := make(chan struct{})
	e.wg.Go(func() { h.watchStart(followed) })
	e.wg.Go(func() {
		defer close(followed)
		h.follow(func() { e.cfg.Changed(h.id) })
	})
}

func (e *Executor) get(id model.TaskID) (*holding, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if h := e.held[id]; h != nil {
		return h, nil
	}
	return nil, fmt.Errorf("task %s: %w", model.ShortID(id), executor.ErrUnknownTask)
}

// Status implements executor.Executor.
func (e *Executor) Status(id model.TaskID) executor.Status {
	h, err := e.get(id)
	if err != nil {
		return executor.Status{ID: id}
	}
	return h.status()
}

// List implements executor.Executor. The ids are sorted.
func (e *Executor) List() []model.TaskID {
	e.mu.Lock()
	defer e.mu.Unlock()
	ids := e.cfg.Policy.Containers.Tasks()
	for id := range e.held {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Signal implements executor.Executor. signal has the form of Stop and must not be empty.
func (e *Executor) Signal(id model.TaskID, signal string) error {
	h, err := e.get(id)
	if err != nil {
		return err
	}
	sig, err := parseSignal(signal)
	if err != nil {
		return err
	}
	if sig == syscall.SIGKILL {
		defer h.freezer().Thaw()
	}
	return h.ask(request{Op: "signal", Signal: int(sig)}, writeTimeout)
}

// Probe implements executor.Executor. If the check could not be run, the error has a cause of the node.
func (e *Executor) Probe(_ context.Context, id model.TaskID, p executor.Probe) error {
	h, err := e.get(id)
	if err != nil {
		return err
	}
	if h.paused() {
		return errProbePaused
	}
	if h.stalled.Load() {
		return silentShim{errStalled}
	}
	req := request{Op: "probe", Command: p.Command, Path: p.Path, Timeout: p.Timeout}
	if p.Addr.IsValid() {
		req.Addr = p.Addr.String()
	}
	watch := h.watchPauses()
	_, answer, err := h.askWith(req, p.Timeout+execTimeout, false)
	if wasPaused := watch(); err != nil && (wasPaused || h.paused()) {
		return errProbePaused
	}
	if p.Result != nil {
		p.Result.ExitCode, p.Result.Output = answer.code, answer.output
	}
	if err == nil || errors.Is(err, errGone) {
		return err
	}
	if unanswered := answer.err == nil; unanswered {
		return silentShim{blame.Runtime(err)}
	}
	if ofOlderShim := strings.Contains(err.Error(), "OCI runtime exec failed"); ofOlderShim {
		return blame.Runtime(err)
	}
	return err
}

// silentShim is the error of a check that a shim has not answered. It never counts against the workload.
type silentShim struct{ error }

func (e silentShim) Unwrap() []error { return []error{e.error, executor.ErrUnavailable} }

// Sockets implements executor.Executor.
func (e *Executor) Sockets(id model.TaskID) (*executor.Sockets, error) {
	h, err := e.get(id)
	if err != nil {
		return nil, err
	}
	return h.sockets()
}

// Remove implements executor.Executor.
func (e *Executor) Remove(ctx context.Context, id model.TaskID) error {
	h, err := e.get(id)
	if err != nil {
		return e.cfg.Policy.Containers.Remove(ctx, id) // of an earlier boot; a missing task is not an error
	}
	if err := h.kill(ctx); err != nil {
		return err
	}
	if err := cmp.Or(e.cfg.Policy.Containers.Remove(ctx, id), removeCgroup(h.dir)); err != nil {
		return err
	}
	dropMounts(h.dir)
	if err := os.RemoveAll(h.dir); err != nil {
		return err
	}
	e.mu.Lock()
	delete(e.held, id)
	e.mu.Unlock()
	return nil
}

// CheckSignal returns an error if s is neither empty nor a signal.
func CheckSignal(s string) error {
	_, err := parseSignal(s)
	return err
}

func parseSignal(s string) (syscall.Signal, error) {
	if s == "" {
		return syscall.SIGTERM, nil
	}
	return signals.Parse(s)
}
