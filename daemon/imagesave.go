package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s *localServer) TagImage(ctx context.Context, req *pb.TagImageRequest) (*pb.TagImageResponse, error) {
	as, err := swarmnet.ParseImage(req.GetName())
	if as.Digest != "" {
		err = fmt.Errorf("%q has a digest: expected [REGISTRY/]NAME[:TAG]", req.GetName())
	}
	if err != nil {
		return nil, badRequest(err)
	}
	if source, _ := swarmnet.ParseImage(req.GetRef()); source != as { // the same name twice adopts this node's image
		if err := s.d.followName(ctx, req.GetRef()); err != nil {
			return nil, imageError(err)
		}
	}
	if err := s.d.containers.Tag(ctx, req.GetRef(), as); err != nil {
		return nil, imageError(err)
	}
	tagged, err := s.d.containers.Tagged(ctx, as)
	if err != nil {
		return nil, imageError(err)
	}
	as.Digest = tagged.Digest
	out := &pb.TagImageResponse{Digest: as.Digest, Platforms: s.d.containers.Platforms(ctx, as, swarmnet.PullNever)}
	out.Warning, err = s.d.announceLoad(ctx, as)
	return out, err
}

func (s *localServer) SaveImages(req *pb.SaveImagesRequest, stream pb.Local_SaveImagesServer) error {
	if len(req.GetRefs()) == 0 {
		return badRequest(errors.New("expected at least one image to save"))
	}
	for _, name := range req.GetRefs() {
		if err := s.d.followName(stream.Context(), name); err != nil {
			return imageError(err)
		}
	}
	return imageError(s.d.containers.Save(stream.Context(), req.GetRefs(), tarWriter(stream.Send)))
}
