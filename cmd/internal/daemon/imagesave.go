package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// In a cluster, the managers record which image a tag stands for: see imagetagsync.go. syncTagByName points this node's
// tag at that image, and recordLoad makes this node's image the recorded one.

// TagImage gives an image another name. On a manager, that name then stands for the image in the whole cluster.
func (s *localServer) TagImage(ctx context.Context, req *pb.TagImageRequest) (*pb.TagImageResponse, error) {
	target, err := model.ParseImage(req.GetName())
	if target.Digest != "" {
		err = fmt.Errorf("%q has a digest: expected [REGISTRY/]NAME[:TAG]", req.GetName())
	}
	if err != nil {
		return nil, badRequest(err)
	}
	// A user tags an image with its own name to make this node's image the cluster's. A sync would first replace it
	// with the recorded one, so skip that.
	if source, _ := model.ParseImage(req.GetRef()); source != target {
		if err := s.d.syncTagByName(ctx, req.GetRef()); err != nil {
			return nil, engineErrorToStatus(err)
		}
	}
	if err := s.d.containers.Tag(ctx, req.GetRef(), target); err != nil {
		return nil, engineErrorToStatus(err)
	}
	tagged, err := s.d.containers.Tagged(ctx, target)
	if err != nil {
		return nil, engineErrorToStatus(err)
	}
	target.Digest = tagged.Digest
	out := &pb.TagImageResponse{Digest: target.Digest, Platforms: s.d.containers.Summary(ctx, target).Platforms}
	out.Warning, err = s.d.recordLoad(ctx, target)
	return out, err
}

// SaveImages sends an archive with the images that the given names stand for in the cluster.
func (s *localServer) SaveImages(req *pb.SaveImagesRequest, stream pb.Local_SaveImagesServer) error {
	if len(req.GetRefs()) == 0 {
		return badRequest(errors.New("expected at least one image to save"))
	}
	for _, name := range req.GetRefs() {
		if err := s.d.syncTagByName(stream.Context(), name); err != nil {
			return engineErrorToStatus(err)
		}
	}
	return engineErrorToStatus(s.d.containers.Save(stream.Context(), req.GetRefs(), tarWriter(stream.Send)))
}
