package daemon

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/linux/pause"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// An export with --pause freezes the containers that may write to a volume or a folder, so that the copy is consistent.
// A separate process thaws them if the export does not report progress with Extend: see package pause.

const (
	// pauseCheckInterval is the least time between two checks during a copy. Each extends the pause and looks for new
	// writers. That takes time, during which the containers stay frozen.
	pauseCheckInterval = 50 * time.Millisecond
	// writersSettleTimeout limits the wait for writers that are starting or exiting when a copy begins.
	writersSettleTimeout = 10 * time.Second
)

// pausedCopy is a volume or a folder whose writers are frozen while it is sent.
type pausedCopy struct {
	what     string
	isWriter func(model.Sandbox) bool
	pack     func(io.Writer) error
}

func (c pausedCopy) exportError(err error) error {
	return status.Errorf(codes.FailedPrecondition, "cannot export %s: %v", c.what, err)
}

// exportPaused sends a volume while its writers are frozen.
func (s transferServer) exportPaused(a *agent.Agent, name string, stream pb.Transfer_ExportVolumeServer) error {
	c := pausedCopy{
		what:     "volume " + name,
		isWriter: func(sb model.Sandbox) bool { return slices.Contains(sb.Spec.Task.WritableVolumes(), name) },
		pack:     func(w io.Writer) error { return s.packVolume(stream.Context(), w, name) },
	}
	// Loss is set if the data has vanished. An empty archive would then be taken for a backup.
	if report, _ := a.Volumes().Report(name); report.Loss != 0 {
		return c.exportError(fmt.Errorf("its data is missing on %s: see `swarmnet doctor`", s.d.cfg.Hostname))
	}
	return s.sendPaused(a, stream, c)
}

func (s transferServer) sendPaused(a *agent.Agent, stream pb.Transfer_ExportVolumeServer, c pausedCopy) error {
	p, writers, err := s.pauseWriters(stream.Context(), a, c)
	if err != nil {
		return c.exportError(err)
	}
	var lastCheck time.Time
	pauseEnded := false // the final Flush comes after the pause, and needs no checks
	w := bufio.NewWriterSize(chunks.Writer(func(part []byte) error {
		if !pauseEnded && time.Since(lastCheck) >= pauseCheckInterval {
			if err := p.Extend(); err != nil {
				return err
			}
			if err := c.checkNoOtherWriter(a, writers); err != nil {
				return err
			}
			lastCheck = time.Now()
		}
		return stream.Send(&pb.VolumePart{Data: part})
	}), relay.PartSize)
	err = c.checkNoOtherWriter(a, writers)
	if err == nil {
		err = c.pack(w)
	}
	if err == nil {
		err = c.checkNoOtherWriter(a, writers) // before the end of the pause lets the waiting writers start
	}
	// The end of the archive is still in the buffer, and is only sent if the pause has held. So after an error the
	// archive is incomplete on purpose, and no import accepts it.
	err = cmp.Or(p.End(), err)
	if err == nil {
		pauseEnded = true
		err = w.Flush()
	}
	if err != nil {
		return c.exportError(err)
	}
	return nil
}

// pauseWriters freezes the running writers, and keeps the others from starting until the pause ends.
func (s transferServer) pauseWriters(ctx context.Context, a *agent.Agent, c pausedCopy,
) (*pause.Pause, []model.Sandbox, error) {
	const attempts = 3
	for attempt := 1; ; attempt++ {
		release := s.holdWriters(ctx, a, c)
		if err := ctx.Err(); err != nil {
			release()
			return nil, nil, err
		}
		writers := slices.DeleteFunc(allSandboxes(a), func(sb model.Sandbox) bool {
			return sb.State != model.SandboxRunning || !c.isWriter(sb)
		})
		// The pause calls release when it ends, also after an error.
		p, err := pause.Begin(ordered.Map(writers, toPauseContainer), release)
		// Try again if a writer is exiting: a container in a crash loop can exit just before it is frozen.
		if attempt == attempts || !slices.ContainsFunc(writers, isExiting) {
			return p, writers, err
		}
		if err == nil {
			_ = p.End() // nothing was copied yet
		}
	}
}

// holdWriters waits for the node's other paused copies, holds back the starts of writers, and lets the writers that
// are starting or exiting finish that.
func (s transferServer) holdWriters(ctx context.Context, a *agent.Agent, c pausedCopy) (release func()) {
	s.d.pauseLock.Lock()
	allowStarts := a.Volumes().HoldWriters(func(t model.Task) bool {
		return c.isWriter(model.Sandbox{ID: t.ID, Spec: model.SandboxSpec{Task: t.Spec}})
	})
	ctx, cancel := context.WithTimeout(ctx, writersSettleTimeout)
	defer cancel()
	_ = awaitNoSandbox(ctx, a, func(sb model.Sandbox) bool { // checkNoOtherWriter reports one that is too slow
		isStarting := sb.State != model.SandboxRunning && a.Volumes().MayWrite(sb.ID)
		return c.isWriter(sb) && (isStarting || isExiting(sb))
	})
	return func() {
		allowStarts()
		s.d.pauseLock.Unlock()
	}
}

// isExiting reports whether a container counts as running, although its process has left its cgroup.
func isExiting(sb model.Sandbox) bool {
	return sb.State == model.SandboxRunning && sb.Spec.Task.Container != nil && freezerOf(sb).Path == ""
}

func toPauseContainer(sb model.Sandbox) pause.Container {
	f := freezerOf(sb)
	return pause.Container{Name: sb.Spec.Name, Freezer: f, WasPaused: f.Paused()}
}

func (c pausedCopy) checkNoOtherWriter(a *agent.Agent, paused []model.Sandbox) error {
	for _, sb := range allSandboxes(a) {
		isPaused := slices.ContainsFunc(paused, func(p model.Sandbox) bool { return p.ID == sb.ID })
		if !isPaused && c.isWriter(sb) && a.Volumes().MayWrite(sb.ID) {
			return fmt.Errorf("%s is starting, and may write to it: try again", sb.Spec.Name)
		}
	}
	return nil
}
