package manager

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ImageUseServer returns the API by which nodes learn which of their images the cluster needs.
func (m *Manager) ImageUseServer() pb.ImageUseServer { return imageUseServer{m: m} }

type imageUseServer struct {
	pb.UnimplementedImageUseServer
	m *Manager
}

func (s imageUseServer) NamedImages(ctx context.Context, req *pb.ImageKeys) (*pb.ImageKeys, error) {
	if err := s.m.Linearize(ctx); err != nil {
		return nil, err
	}
	v, images := s.m.View(), map[string]bool{}
	for service := range v.Services() {
		if images[service.Spec.Task.Image()] = true; service.Previous != nil {
			images[service.Previous.Task.Image()] = true
		}
	}
	for t := range v.Tasks() {
		if v.Shared().MayRun(&t) {
			images[t.Spec.Image()] = true
		}
	}
	named := map[string]bool{}
	for image := range images {
		if ref, err := swarmnet.ParseImage(image); err == nil {
			named[ref.Key()] = true
		}
	}
	recorded := map[string]bool{}
	for tag := range v.ImageTags() {
		for _, load := range tag.Loads {
			recorded[load.Digest] = true
		}
	}
	among := func(set map[string]bool) []string {
		return slices.DeleteFunc(slices.Clone(req.GetKeys()), func(key string) bool { return !set[key] })
	}
	return &pb.ImageKeys{Keys: among(named), Recorded: among(recorded)}, nil
}
