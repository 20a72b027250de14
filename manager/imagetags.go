package manager

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// copiesTimeout is the time that nodes have to list their copies while somebody waits.
	copiesTimeout = 3 * time.Second
	// confirmTimeout is the time for which the start of a container waits for a quorum.
	confirmTimeout = 2 * time.Second
)

// ImageTagsServer returns the API for the records of loaded tags. The daemon also serves it on the local socket.
func (m *Manager) ImageTagsServer() pb.ImageTagsServer { return tagServer{m: m} }

type tagServer struct {
	pb.UnimplementedImageTagsServer
	m *Manager
}

func parseTag(name string) (model.ImageRef, error) {
	ref, err := model.ParseImage(name)
	if ref.Digest != "" {
		err = fmt.Errorf("%q has a digest: expected [REGISTRY/]NAME[:TAG]", name)
	}
	if err != nil {
		return ref, wire.Malformed(err)
	}
	return ref, nil
}

func (s tagServer) GetTag(ctx context.Context, req *pb.GetTagRequest) (*pb.GetTagResponse, error) {
	ref, err := parseTag(req.GetName())
	if err != nil {
		return nil, err
	}
	caller := rpcauth.Peer(ctx)
	out := &pb.GetTagResponse{}
	switch {
	case !req.GetCopies():
		out.Unconfirmed = !s.confirmView(ctx)
	case caller.Kind == ca.KindWorker:
		return nil, status.Error(codes.PermissionDenied, "a worker may not list the copies of an image")
	default:
		if err := s.m.Linearize(ctx); err != nil {
			return nil, err
		}
	}
	view := s.m.View()
	tag, recorded := view.ImageTag(ref)
	if recorded {
		out.Tag = wire.ImageTagToProto(tag)
		out.Withheld = caller.Kind == ca.KindWorker && !mayRead(view, tag, caller.Node)
	}
	if req.GetCopies() {
		out.Copies, out.Missing = s.copies(ctx, ref, tag)
	}
	return out, nil
}

func (s tagServer) confirmView(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return s.m.Leaderless() < confirmTimeout && s.m.Linearize(ctx) == nil
}

// copies returns the versions that nodes have under a tag, and the digests of its loads that no ready node has.
func (s tagServer) copies(ctx context.Context, ref model.ImageRef, tag model.ImageTag,
) (found *pb.ImageCopies, missing []string) {
	names := []string{ref.String()}
	for _, l := range tag.Loads {
		names = append(names, ref.String()+"@"+l.Digest)
	}
	view := s.m.View()
	found = s.m.relay.copiesOf(ctx, names, copiesTimeout)
	mayStillHave := func(id model.NodeID) bool {
		n, _ := view.Node(id)
		answered := sharesImages(n) && !slices.Contains(found.GetSilent(), n.Name())
		return n.Status.State == model.NodeReady && !answered
	}
	for _, l := range tag.Loads {
		seen := slices.ContainsFunc(found.GetCopies(), func(c *pb.ImageCopy) bool { return c.GetDigest() == l.Digest })
		if !seen && !slices.ContainsFunc(l.Nodes, mayStillHave) {
			missing = append(missing, l.Digest)
		}
	}
	found.Copies = slices.DeleteFunc(found.GetCopies(), func(c *pb.ImageCopy) bool { return c.GetImage() != names[0] })
	return found, missing
}

// mayRead reports whether a worker may fetch the loads of a tag: an admin has used the tag there, or a service could.
func mayRead(view *state.State, tag model.ImageTag, worker model.NodeID) bool {
	if slices.Contains(tag.Readers, worker) || imagetags.LoadedInto(tag, worker) {
		return true
	}
	hasTag := func(spec *model.TaskSpec) bool {
		ref, err := model.ParseImage(spec.Image())
		return err == nil && ref.Short() == tag.Name
	}
	for t := range view.Shared().TasksByNode(worker) {
		if !t.Standalone() && !t.Status.State.Terminal() && hasTag(&t.Spec) {
			return true
		}
	}
	node, _ := view.Node(worker)
	for service := range view.Shared().Services() {
		if task := &service.Spec.Task; hasTag(task) && task.Placement.Matcher()(node) {
			return node.Spec.Availability == model.AvailabilityActive
		}
	}
	return false
}

func (s tagServer) ListTags(ctx context.Context, _ *pb.ListTagsRequest) (*pb.ListTagsResponse, error) {
	if err := s.m.Linearize(ctx); err != nil {
		return nil, err
	}
	out := &pb.ListTagsResponse{}
	for tag := range s.m.View().ImageTags() {
		if len(tag.Loads) > 0 {
			tag.Former = nil
			out.Tags = append(out.Tags, wire.ImageTagToProto(tag))
		}
	}
	ordered.SortBy(out.Tags, (*pb.ImageTag).GetName)
	return out, nil
}
