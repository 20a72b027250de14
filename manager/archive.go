package manager

import (
	"bufio"
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// archiveServer returns the whole state for a backup.
type archiveServer struct {
	pb.UnimplementedArchiveServer
	m *Manager
}

// ArchiveServer returns the API for backups. The daemon also serves it on the local socket.
func (m *Manager) ArchiveServer() pb.ArchiveServer { return archiveServer{m: m} }

const backupChunk = 256 << 10 // bytes

// Backup returns this manager's state even without a quorum, because a backup is most useful then.
func (s archiveServer) Backup(_ *pb.BackupRequest, stream grpc.ServerStreamingServer[pb.BackupChunk]) error {
	header := &pb.BackupHeader{Version: version.Version}
	if err := s.m.Linearize(stream.Context()); err != nil {
		header.Behind = status.Convert(err).Message()
	}
	view := s.m.View()
	c, ok := view.Cluster()
	if !ok {
		return errStarting
	}
	header.ClusterId, header.Revision, header.CreatedAt = string(c.ID), view.Revision(), timestamppb.New(time.Now())
	for _, p := range s.m.Raft().Members {
		header.Managers = append(header.Managers, p.Addr)
	}
	if addr := s.m.secondAdvertised(); addr != "" { // so that a restore opens that port, too
		header.Managers = append(header.Managers, addr)
	}
	for secret := range view.Secrets() {
		if secret.Kind != model.KindConfig {
			header.Secrets++
		}
	}
	if err := stream.Send(&pb.BackupChunk{Header: header}); err != nil {
		return err
	}
	w := bufio.NewWriterSize(chunkWriter{stream}, backupChunk)
	if _, err := view.Snapshot().WriteTo(w); err != nil {
		return err
	}
	return w.Flush()
}

// RecordBackup is a call of its own, because only the client knows whether it has stored the backup.
func (s archiveServer) RecordBackup(ctx context.Context, _ *pb.RecordBackupRequest) (*pb.RecordBackupResponse, error) {
	results, err := s.m.Propose(ctx, rpcauth.Peer(ctx).Actor(), state.RecordBackup{})
	if err != nil {
		return nil, err
	}
	return &pb.RecordBackupResponse{}, controlapi.Rejection(results[0])
}

type chunkWriter struct {
	stream grpc.ServerStreamingServer[pb.BackupChunk]
}

func (w chunkWriter) Write(b []byte) (int, error) {
	for rest := b; len(rest) > 0; {
		n := min(len(rest), backupChunk)
		if err := w.stream.Send(&pb.BackupChunk{Data: rest[:n]}); err != nil {
			return 0, err
		}
		rest = rest[n:]
	}
	return len(b), nil
}
