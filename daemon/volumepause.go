package daemon

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/linux/pause"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// pauseCheckEvery limits how often a copy reports its progress and looks for new writers, which lengthens the pause.
const pauseCheckEvery = 50 * time.Millisecond

// pausedCopy is a volume or a folder whose writers are frozen while it is sent.
type pausedCopy struct {
	what     string
	isWriter func(swarmnet.Sandbox) bool
	pack     func(io.Writer) error
}

func (c pausedCopy) failed(err error) error {
	return status.Errorf(codes.FailedPrecondition, "cannot export %s: %v", c.what, err)
}

// exportPaused sends a volume while its writers are frozen.
func (s transferServer) exportPaused(a *agent.Agent, name string, stream pb.Transfer_ExportVolumeServer) error {
	c := pausedCopy{
		what:     "volume " + name,
		isWriter: func(sb swarmnet.Sandbox) bool { return slices.Contains(sb.Spec.Task.WritableVolumes(), name) },
		pack:     func(w io.Writer) error { return s.packVolume(stream.Context(), w, name) },
	}
	if report, _ := a.Volumes().Report(name); report.Loss != 0 { // an empty archive would pass for a backup
		return c.failed(fmt.Errorf("its data is missing on %s: see `swarmnet doctor`", s.d.cfg.Hostname))
	}
	return s.sendPaused(a, stream, c)
}

func (s transferServer) sendPaused(a *agent.Agent, stream pb.Transfer_ExportVolumeServer, c pausedCopy) error {
	s.d.pausing.Lock()
	if err := stream.Context().Err(); err != nil {
		s.d.pausing.Unlock()
		return err
	}
	writers := c.runningWriters(a)
	p, err := pause.Begin(writers, s.d.pausing.Unlock)
	if err != nil {
		return c.failed(err)
	}
	var checked time.Time
	w := bufio.NewWriterSize(chunks.Writer(func(part []byte) error {
		if time.Since(checked) >= pauseCheckEvery {
			if err := cmp.Or(p.Extend(), c.checkNoOtherWriter(a, writers)); err != nil {
				return err
			}
			checked = time.Now()
		}
		return stream.Send(&pb.VolumePart{Data: part})
	}), relay.PartSize)
	err = c.pack(w)
	// The end of the archive is still in the buffer. So a copy that may be wrong is truncated, and no import takes it.
	if err = cmp.Or(p.End(), err, c.checkNoOtherWriter(a, writers)); err == nil {
		err = w.Flush()
	}
	if err != nil {
		return c.failed(err)
	}
	return nil
}

func (c pausedCopy) runningWriters(a *agent.Agent) (out []pause.Container) {
	for _, sb := range allSandboxes(a) {
		if sb.State == swarmnet.SandboxRunning && c.isWriter(sb) {
			f := freezerOf(sb)
			out = append(out, pause.Container{Name: sb.Spec.Name, Freezer: f, WasPaused: f.Paused()})
		}
	}
	return out
}

func (c pausedCopy) checkNoOtherWriter(a *agent.Agent, paused []pause.Container) error {
	for _, sb := range allSandboxes(a) {
		isPaused := slices.ContainsFunc(paused, func(p pause.Container) bool { return p.Name == sb.Spec.Name })
		if isActive(sb) && !isPaused && c.isWriter(sb) {
			return fmt.Errorf("%s is starting, and may write to it: try again", sb.Spec.Name)
		}
	}
	return nil
}
