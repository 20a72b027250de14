package manager

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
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
		images[service.Spec.Task.Image()] = true
		if service.Previous != nil {
			images[service.Previous.Task.Image()] = true
		}
	}
	for t := range v.Tasks() {
		if v.Shared().MayRun(&t) && !leftBehind(v.Shared(), &t) {
			images[t.Spec.Image()] = true
		}
	}
	named := map[string]bool{}
	for image := range images {
		if ref, err := model.ParseImage(image); err == nil {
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

// leftBehind reports whether a task was replaced, and its slot has run a later version since.
func leftBehind(view state.Shared, t *model.Task) bool {
	if !t.Status.State.Terminal() || t.Desired <= model.DesireRunning {
		return false
	}
	var last *model.Task
	for o := range view.TasksBeside(t) {
		if o.Balanced != 0 && (last == nil || o.Meta.Created > last.Meta.Created) {
			last = o
		}
	}
	return last != nil && last.SpecVersion > t.SpecVersion
}
