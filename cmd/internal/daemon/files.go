package daemon

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// These calls read and write the files of a container, for `swarmnet cp`.

// withFiles calls use with the files of a container, and converts its error into a gRPC status.
func (s *localServer) withFiles(ctx context.Context, at *pb.FileRef, use func(containerd.Files) error) error {
	if at.GetPath() == "" {
		return badRequest(errors.New("expected a path in the container"))
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return err
	}
	if err := s.checkNotAdopted(at.GetRef()); err != nil {
		return err
	}
	sb, err := s.findSandboxToEnter(ctx, a, at.GetRef())
	if err != nil {
		return err
	}
	if sb.Spec.Task.Container == nil {
		return status.Errorf(codes.FailedPrecondition, "%s has no image and sees its host's files: use cp there",
			sb.Spec.Name)
	}
	// With Create, one of the node's own containers gets its files from its image if it has never run.
	err = use(containerd.Files{Engine: s.d.containers, ID: sb.ID, Spec: sb.Spec.Task, Create: serviceOfTask(sb) == ""})
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return status.Errorf(codes.NotFound, "container %s has no file %q", sb.Spec.Name, at.GetPath())
	}
	return status.Errorf(codes.FailedPrecondition, "%q in container %s: %v", at.GetPath(), sb.Spec.Name, err)
}

func (s *localServer) StatFile(ctx context.Context, req *pb.FileRef) (m *pb.FileStat, err error) {
	err = s.withFiles(ctx, req, func(f containerd.Files) error {
		info, target, err := f.Stat(ctx, req.GetPath())
		if err == nil {
			m = &pb.FileStat{
				Name: info.Name(), Size: info.Size(), Mode: uint32(info.Mode()),
				Modified: timestamppb.New(info.ModTime()), LinkTarget: strings.ToValidUTF8(target, "\uFFFD"),
			}
		}
		return err
	})
	return m, err
}

func tarWriter(send func(*pb.TarChunk) error) chunks.Writer {
	return func(data []byte) error { return send(&pb.TarChunk{Data: data}) }
}

func (s *localServer) ReadFiles(req *pb.FileRef, stream pb.Local_ReadFilesServer) error {
	return s.withFiles(stream.Context(), req, func(f containerd.Files) error {
		w := bufio.NewWriterSize(tarWriter(stream.Send), 256<<10) // tar writes three times for each file
		return cmp.Or(f.Pack(stream.Context(), req.GetPath(), w), w.Flush())
	})
}

func (s *localServer) WriteFiles(stream pb.Local_WriteFilesServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	err = s.withFiles(stream.Context(), first.GetDir(), func(f containerd.Files) error {
		content := io.MultiReader(bytes.NewReader(first.GetData()), chunks.Reader(stream.Recv))
		return f.Unpack(stream.Context(), first.GetDir().GetPath(), content,
			containerd.UnpackOptions{ReplaceDirs: first.GetReplaceDirs(), Chown: first.GetChown()})
	})
	if err != nil {
		return err
	}
	return stream.SendAndClose(&pb.WriteFilesResponse{})
}

func (s *localServer) ContainerSizes(ctx context.Context, _ *pb.ContainerSizesRequest,
) (*pb.ContainerSizesResponse, error) {
	sizes, err := s.d.containers.Sizes(ctx)
	return &pb.ContainerSizesResponse{Sizes: sizes}, engineErrorToStatus(err)
}
