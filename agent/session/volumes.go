package session

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Volumes reports changed volumes to the managers. The first call must have all volumes of the node, and precede Run.
func (s *Session) Volumes(reports []model.VolumeReport) {
	s.mu.Lock()
	s.volumes.Put(reports)
	s.mu.Unlock()
	wake.Up(s.send)
}

// announceVolumes completes the first message of a stream.
func (s *Session) announceVolumes(hello *pb.Hello) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hello.HasVolumes = s.volumes.HasVolumes()
	for _, id := range s.cfg.Former {
		hello.Former = append(hello.Former, string(id))
	}
}

func (s *Session) takeVolumeRecords(m *pb.VolumeRecords) {
	for _, record := range m.GetCopies() {
		if c, err := wire.VolumeCopyFromProto(record); err == nil && s.cfg.VolumeRecord != nil {
			s.cfg.VolumeRecord(c)
		}
	}
}

// VolumeNeeds asks the managers which volumes of this node services need. Local commands wait for it, so it gives up
// soon if the node has no stream.
func (s *Session) VolumeNeeds(ctx context.Context, names []string) (needs *pb.VolumeNeedsResponse, err error) {
	timeout := 5 * time.Second
	if s.Read().Manager == "" {
		timeout = time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = s.ask(ctx, timeout, func(ctx context.Context, c pb.DispatcherClient) (err error) {
		needs, err = c.VolumeNeeds(ctx, &pb.VolumeNames{Names: names})
		return err
	})
	return needs, err
}
