package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"

	"github.com/opencontainers/go-digest"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s imagesServer) CheckUpload(ctx context.Context, _ *pb.CheckUploadRequest) (*pb.CheckUploadResponse, error) {
	return &pb.CheckUploadResponse{Architecture: runtime.GOARCH}, engineErrorToStatus(s.d.containers.CheckUpload(ctx))
}

// UploadImages is LoadImages without the layers that the node has. The client offers its layers, the node answers with
// the missing ones, and the client then sends an archive.
func (s imagesServer) UploadImages(stream pb.Images_UploadImagesServer) error {
	offer, err := stream.Recv()
	if err != nil && err != io.EOF {
		return err
	}
	if len(offer.GetLayers()) == 0 || len(offer.GetData()) > 0 {
		return badRequest(errors.New("the first message must have layers and no data"))
	}
	for _, layer := range offer.GetLayers() {
		if err := digest.Digest(layer).Validate(); err != nil {
			return badRequest(fmt.Errorf("layer %.80q: %w", layer, err))
		}
	}
	request := func(missing []string) (io.Reader, error) {
		return chunks.Reader(stream.Recv), stream.Send(&pb.UploadImagesResponse{Missing: missing})
	}
	loaded, err := s.d.containers.Upload(stream.Context(), offer.GetLayers(), request)
	if err != nil {
		return engineErrorToStatus(err)
	}
	s.d.awaitContainerdReport(stream.Context())
	wake.Up(s.d.imageSweepWake) // the new images may supersede others
	out := &pb.UploadImagesResponse{Images: imagesToProto(loaded...)}
	for _, im := range loaded {
		if warning := s.d.tagMismatchWarning(stream.Context(), im.Ref); warning != "" {
			out.Warnings = append(out.Warnings, warning)
		}
	}
	return stream.Send(out)
}
