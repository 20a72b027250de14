package manager

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// tagEdit returns the next record of a tag.
type tagEdit func(model.ImageRef, model.ImageTag) (model.ImageTag, error)

// change stores the result of an edit, which it repeats if the record has changed meanwhile.
func (s tagServer) change(ctx context.Context, name string, edit tagEdit) (*pb.ChangeTagResponse, error) {
	ref, err := parseTag(name)
	if err != nil {
		return nil, err
	}
	if err := s.m.Linearize(ctx); err != nil {
		return nil, err
	}
	for {
		view := s.m.View()
		old, _ := view.ImageTag(ref)
		old.ID = model.ImageTagID(ref)
		old.Name = ref.Short()
		next, err := edit(ref, old)
		same := proto.Equal(wire.ImageTagToProto(old), wire.ImageTagToProto(next))
		if err != nil || same {
			return &pb.ChangeTagResponse{}, err
		}
		results, err := s.m.Propose(ctx, rpcauth.Peer(ctx).Actor(), state.PutImageTag{Tag: next})
		if err != nil {
			return nil, err
		}
		now, _ := s.m.View().ImageTag(ref)
		if overtaken := results[0].Err != nil && now.Meta.Updated != old.Meta.Updated; !overtaken {
			return &pb.ChangeTagResponse{}, controlapi.Rejection(results[0])
		}
	}
}

func checkDigest(digest string) error {
	if _, err := model.ParseImage("image@" + digest); err != nil || digest == "" {
		return status.Errorf(codes.InvalidArgument, "%.100q is not a digest: expected sha256:HEX", digest)
	}
	return nil
}

func checkAnswer(answer *pb.RegistryAnswer) error {
	if answer.GetDigest() == "" {
		return nil
	}
	return checkDigest(answer.GetDigest())
}

func (s tagServer) RecordTag(ctx context.Context, req *pb.RecordTagRequest) (*pb.ChangeTagResponse, error) {
	load, err := s.loadOf(ctx, req)
	if err != nil {
		return nil, err
	}
	record := func(ref model.ImageRef, t model.ImageTag) (model.ImageTag, error) {
		if req.GetRegistry() == nil && len(t.Loads) == 0 {
			t.RegistryDigest = cmp.Or(s.lastPulled(ctx, ref), t.RegistryDigest)
		}
		return imagetags.Load(t, load, req.GetRegistry()), nil
	}
	out, err := s.change(ctx, req.GetName(), record)
	if status.Code(err) == codes.Unavailable && s.canWait(req.GetName(), load) {
		return &pb.ChangeTagResponse{}, nil
	}
	return out, err
}

// canWait reports whether a load counts even though there is no quorum to record it. See imagetags.Facts.ToRecord.
func (s tagServer) canWait(name string, load model.ImageLoad) bool {
	ref, _ := parseTag(name)
	tag, recorded := s.m.View().ImageTag(ref)
	return !recorded || imagetags.Means(tag, load.Digest)
}

func (s tagServer) loadOf(ctx context.Context, req *pb.RecordTagRequest) (model.ImageLoad, error) {
	load := model.ImageLoad{Digest: req.GetDigest(), Platforms: req.GetPlatforms(), At: time.Now()}
	caller := rpcauth.Peer(ctx)
	load.By = caller.Actor()
	if caller.Local {
		self, _ := s.m.relay.findNode("self")
		load.By = "a user of " + self.Name()
	}
	for _, platform := range load.Platforms {
		if err := model.ValidatePlatform(platform); err != nil {
			return load, wire.Malformed(err)
		}
	}
	for tag := range s.m.View().ImageTags() { // a node that tags an image knows only its own platform
		for _, other := range tag.Loads {
			if other.Digest == load.Digest && len(other.Platforms) > len(load.Platforms) {
				load.Platforms = other.Platforms
			}
		}
	}
	for _, name := range req.GetNodes() {
		n, err := s.m.relay.findNode(name)
		if err != nil {
			return load, err
		}
		load.Nodes = append(load.Nodes, n.ID)
	}
	if len(load.Nodes) == 0 {
		return load, status.Error(codes.InvalidArgument, "expected at least one node that has the image")
	}
	return load, cmp.Or(checkDigest(load.Digest), checkAnswer(req.GetRegistry()))
}

// lastPulled returns the digest that the last updated service has taken from the registry for a tag, or "".
func (s tagServer) lastPulled(ctx context.Context, tag model.ImageRef) string {
	services := slices.SortedFunc(s.m.View().Shared().Services(), func(a, b *model.Service) int {
		return cmp.Compare(b.Meta.Updated, a.Meta.Updated)
	})
	var images []string
	for _, service := range services {
		ref, err := model.ParseImage(service.Spec.Task.Image())
		if err == nil && ref.Short() == tag.Short() {
			images = append(images, ref.String())
		}
	}
	if len(images) == 0 {
		return ""
	}
	copies := s.m.relay.copiesOf(ctx, images, copiesTimeout).GetCopies()
	for _, image := range images {
		for _, c := range copies {
			if c.GetImage() == image && c.GetLoaded() == nil {
				return c.GetDigest()
			}
		}
	}
	return ""
}

func (s tagServer) ReportTag(ctx context.Context, req *pb.ReportTagRequest) (*pb.ChangeTagResponse, error) {
	if err := checkAnswer(req.GetRegistry()); err != nil {
		return nil, err
	}
	return s.change(ctx, req.GetName(), func(ref model.ImageRef, t model.ImageTag) (model.ImageTag, error) {
		if t.Meta.Updated != req.GetVersion() {
			return t, status.Errorf(codes.Aborted, "the record of image %s has changed meanwhile: try again", ref)
		}
		if len(t.Loads) > 0 {
			return imagetags.See(t, req.GetRegistry()), nil
		}
		found, _ := s.copies(ctx, ref, t)
		c := imagetags.Facts{Tag: t, Found: found}.ToRecord()
		if c == nil {
			return t, nil
		}
		return imagetags.Load(t, model.ImageLoad{
			Digest: c.GetDigest(), Platforms: c.GetPlatforms(), Nodes: []model.NodeID{model.NodeID(c.GetNode())},
			By: "a user of " + c.GetNodeName(), At: c.GetLoaded().AsTime(),
		}, req.GetRegistry()), nil
	})
}

func (s tagServer) ShareTag(ctx context.Context, req *pb.ShareTagRequest) (*pb.ChangeTagResponse, error) {
	n, err := s.m.relay.findNode(req.GetNode())
	if err != nil {
		return nil, err
	}
	removed := func(id model.NodeID) bool { return s.m.View().Shared().Node(id) == nil }
	return s.change(ctx, req.GetName(), func(_ model.ImageRef, t model.ImageTag) (model.ImageTag, error) {
		if len(t.Loads) > 0 && n.Spec.Role == model.RoleWorker && !slices.Contains(t.Readers, n.ID) {
			t.Readers = append(slices.DeleteFunc(slices.Clone(t.Readers), removed), n.ID)
		}
		return t, nil
	})
}

func (s tagServer) ForgetTag(ctx context.Context, req *pb.TagName) (*pb.ChangeTagResponse, error) {
	return s.change(ctx, req.GetName(), func(ref model.ImageRef, t model.ImageTag) (model.ImageTag, error) {
		if len(t.Loads) == 0 {
			return t, status.Errorf(codes.NotFound, "no load of %s is recorded: see `swarmnet image tags`", ref)
		}
		return imagetags.Forget(t), nil
	})
}

func (s tagServer) ReleaseTag(ctx context.Context, req *pb.TagName) (*pb.ChangeTagResponse, error) {
	caller := rpcauth.Peer(ctx)
	node := s.m.cfg.Identity.NodeID() // its daemon calls on behalf of a user
	if caller.IsNode() {
		node = caller.Node
	}
	return s.change(ctx, req.GetName(), func(ref model.ImageRef, t model.ImageTag) (model.ImageTag, error) {
		if !imagetags.LoadedInto(t, node) {
			return t, nil
		}
		if caller.Kind == ca.KindWorker { // it may not end a load that others can still run
			if _, missing := s.copies(ctx, ref, t); len(missing) == 0 {
				return t, nil
			}
		}
		return imagetags.Release(t, node), nil
	})
}

// tidyTags calls dropEndedTags from time to time, until ctx ends.
func (s tagServer) tidyTags(ctx context.Context) error {
	for wake.Sleep(ctx, time.Hour) {
		s.dropEndedTags(ctx)
	}
	return nil
}

// dropEndedTags removes the records without a load once no node has any of their images.
func (s tagServer) dropEndedTags(ctx context.Context) {
	ended := map[string]model.ImageTag{}
	for tag := range s.m.View().ImageTags() {
		if len(tag.Loads) == 0 {
			ended[tag.Name] = tag
		}
	}
	if len(ended) == 0 {
		return
	}
	found := s.m.relay.copiesOf(ctx, slices.Collect(maps.Keys(ended)), 0)
	if len(found.GetSilent()) > 0 {
		return
	}
	for _, c := range found.GetCopies() {
		if imagetags.Knows(ended[c.GetImage()], c.GetDigest()) {
			delete(ended, c.GetImage())
		}
	}
	for _, tag := range ended {
		tag.Former = nil
		_, _ = s.m.Propose(ctx, "images", state.PutImageTag{Tag: tag}) // the next round tries again
	}
}
