package daemon

import (
	"bufio"
	"cmp"
	"fmt"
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

// exportPaused sends a volume while its writers are frozen.
func (s transferServer) exportPaused(a *agent.Agent, name string, stream pb.Transfer_ExportVolumeServer) error {
	failed := func(err error) error {
		return status.Errorf(codes.FailedPrecondition, "cannot export volume %s: %v", name, err)
	}
	if report, _ := a.Volumes().Report(name); report.Loss != 0 { // an empty archive would pass for a backup
		return failed(fmt.Errorf("its data is missing on %s: see `swarmnet doctor`", s.d.cfg.Hostname))
	}
	s.d.pausing.Lock()
	if err := stream.Context().Err(); err != nil {
		s.d.pausing.Unlock()
		return err
	}
	writers := runningWriters(a, name)
	p, err := pause.Begin(writers, s.d.pausing.Unlock)
	if err != nil {
		return failed(err)
	}
	var checked time.Time
	w := bufio.NewWriterSize(chunks.Writer(func(part []byte) error {
		if time.Since(checked) >= pauseCheckEvery {
			if err := cmp.Or(p.Extend(), checkNoOtherWriter(a, name, writers)); err != nil {
				return err
			}
			checked = time.Now()
		}
		return stream.Send(&pb.VolumePart{Data: part})
	}), relay.PartSize)
	err = s.packVolume(stream.Context(), w, name)
	// The end of the archive is still in the buffer. So a copy that may be wrong is truncated, and no import takes it.
	if err = cmp.Or(p.End(), err, checkNoOtherWriter(a, name, writers)); err == nil {
		err = w.Flush()
	}
	if err != nil {
		return failed(err)
	}
	return nil
}

func runningWriters(a *agent.Agent, name string) (out []pause.Container) {
	for _, sb := range allSandboxes(a) {
		if sb.State == swarmnet.SandboxRunning && slices.Contains(sb.Spec.Task.WritableVolumes(), name) {
			f := freezerOf(sb)
			out = append(out, pause.Container{Name: sb.Spec.Name, Freezer: f, WasPaused: f.Paused()})
		}
	}
	return out
}

func checkNoOtherWriter(a *agent.Agent, name string, paused []pause.Container) error {
	other := activeUser(a, name, func(sb swarmnet.Sandbox, writes bool) bool {
		return writes && !slices.ContainsFunc(paused, func(c pause.Container) bool { return c.Name == sb.Spec.Name })
	})
	if other != "" {
		return fmt.Errorf("%s is starting, and may write to it: try again", other)
	}
	return nil
}
