package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

type fakeImages struct{ pb.UnimplementedImagesServer }

func (fakeImages) ListImages(context.Context, *pb.ListImagesRequest) (*pb.ImageList, error) {
	shop := &pb.Image{Repository: "shop", Tag: "1", Digest: "sha256:" + strings.Repeat("0f", 32)}
	return &pb.ImageList{Images: []*pb.Image{shop}}, nil
}

func (fakeImages) CheckUpload(context.Context, *pb.CheckUploadRequest) (*pb.CheckUploadResponse, error) {
	return &pb.CheckUploadResponse{Architecture: "amd64"}, nil
}

func (fakeImages) PullImage(r *pb.ImageRequest, stream pb.Images_PullImageServer) error {
	return status.Errorf(codes.NotFound, "the fake cannot pull %s", r.GetImage())
}

func (fakeImages) RemoveImage(_ context.Context, r *pb.RemoveImageRequest) (*pb.RemoveImageResponse, error) {
	return nil, status.Errorf(codes.NotFound, "the fake cannot remove %s, force=%v", r.GetRef(), r.GetForce())
}

func (fakeImages) ListVolumes(context.Context, *pb.ListVolumesRequest) (*pb.ListVolumesResponse, error) {
	return &pb.ListVolumesResponse{Volumes: []*pb.Volume{{Name: "data", Path: "/volumes/data"}}}, nil
}

// Stats describes a sandbox that has used half a processor since 1970.
func (f *fake) Stats(context.Context, *pb.StatsRequest) (*pb.StatsResponse, error) {
	now := time.Now()
	return &pb.StatsResponse{Sandboxes: []*pb.SandboxStats{{
		Id: "a", Name: "db", At: timestamppb.New(now), Cpu: durationpb.New(time.Duration(now.UnixNano() / 2)),
		Memory: 3 << 19, MemoryLimit: 1 << 30, Received: 1500, Sent: 7, Pids: 2,
	}}}, nil
}

func TestStatsComparesTwoReadings(t *testing.T) {
	got := strings.Join(strings.Fields(newSession(t, someMember()).run([]string{"stats"}, "")), " ")
	if want := "PIDS a db 50.00% 1.5MiB / 1GiB 1.5kB / 7B 2"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
