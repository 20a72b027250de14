package manager

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func sharesImages(n model.Node) bool { return n.Description.Containerd != "" }

// copiesOf asks all nodes for some images.
func (s *relayServer) copiesOf(ctx context.Context, images []string, timeout time.Duration) *pb.ImageCopies {
	out := &pb.ImageCopies{}
	var nodes []model.Node
	for n := range s.m.View().Nodes() {
		switch {
		case !sharesImages(n):
		case n.Status.State == model.NodeReady:
			nodes = append(nodes, n)
		default:
			out.Silent = append(out.Silent, n.Name())
		}
	}
	ask, done := s.m.askNodes()
	defer done()
	q := &pb.Question{What: &pb.Question_Images{Images: &pb.ImagesQuestion{Images: images}}}
	fanout.Ask(ctx, s.m.View, nodes, fanout.Limits{Timeout: timeout, Retry: fanout.Briefly},
		func(ctx context.Context, n model.Node) (*pb.Answer, error) { return ask(ctx, n, q) },
		func(n model.Node, a *pb.Answer, err error) {
			if err != nil {
				out.Silent = append(out.Silent, n.Name())
			}
			for _, c := range a.GetImages().GetCopies() {
				if checkDigest(c.GetDigest()) != nil { // it would get into records and advice
					continue
				}
				c.Node, c.NodeName, c.Manager = string(n.ID), n.Name(), n.Spec.Role == model.RoleManager
				out.Copies = append(out.Copies, c)
			}
		})
	joinPlatforms(out.Copies, nodes)
	slices.SortStableFunc(out.Copies, func(a, b *pb.ImageCopy) int { // among equals, the quickest node stays first
		return b.GetLoaded().AsTime().Compare(a.GetLoaded().AsTime())
	})
	return out
}

// imagePermits has the images that nodes may fetch before they have a task with them.
type imagePermits struct {
	all sync.Map // the keys are of type *imagePermit, so that equal permits end separately
}

type imagePermit struct {
	node model.NodeID
	key  string
}

func (p *imagePermits) grant(node model.NodeID, ref model.ImageRef) (revoke func()) {
	permit := &imagePermit{node, ref.Key()}
	p.all.Store(permit, nil)
	return func() { p.all.Delete(permit) }
}

func (p *imagePermits) has(node model.NodeID, ref model.ImageRef) bool {
	wanted := imagePermit{node, ref.Key()}
	for permit := range p.all.Range {
		if *permit.(*imagePermit) == wanted {
			return true
		}
	}
	return false
}

// mayHave returns an error if the caller is a worker that has no use for an image.
func (s *relayServer) mayHave(ctx context.Context, image string) error {
	ref, err := model.ParseImage(image)
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	p := rpcauth.Peer(ctx)
	if keeper, _ := s.keepers.Load(image); p.Kind != ca.KindWorker || keeper == p.Node {
		return nil
	}
	if s.permits.has(p.Node, ref) {
		return nil
	}
	for t := range s.m.View().Shared().TasksByNode(p.Node) {
		has, err := model.ParseImage(t.Spec.Image())
		if err == nil && has.Key() == ref.Key() && !t.Standalone() && !t.Status.State.Terminal() {
			return nil
		}
	}
	if tag, _ := s.m.View().ImageTag(ref); imagetags.Means(tag, ref.Digest) && mayRead(s.m.View(), tag, p.Node) {
		return nil
	}
	return status.Errorf(codes.NotFound, "no task of this node has the image %s", ref.Short())
}

func (s *relayServer) FindImage(ctx context.Context, req *pb.ObjectRef) (*pb.ImageCopies, error) {
	if err := s.mayHave(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	find := func() (any, error) {
		return s.copiesOf(context.WithoutCancel(ctx), []string{req.GetRef()}, copiesTimeout), nil
	}
	if !rpcauth.Peer(ctx).IsNode() { // a user may have loaded it since the last round began
		s.finding.Forget(req.GetRef())
	}
	found, _, _ := s.finding.Do(req.GetRef(), find)
	copies := found.(*pb.ImageCopies)
	if ref, _ := model.ParseImage(req.GetRef()); ref.Digest == "" && rpcauth.Peer(ctx).IsNode() {
		tag, _ := s.m.View().ImageTag(ref)
		return &pb.ImageCopies{Copies: imagetags.Facts{Tag: tag, Found: copies}.Offers()}, nil
	}
	return copies, nil
}

func (s *relayServer) FetchBlob(req *pb.BlobRequest, client pb.Relay_FetchBlobServer) error {
	ctx := client.Context()
	if err := s.mayHave(ctx, req.GetImage()); err != nil {
		return err
	}
	node, err := s.dial(ctx, model.NodeID(req.GetNode()))
	if err != nil {
		return err
	}
	defer node.Close()
	blob, err := pb.NewTransferClient(node).ReadBlob(ctx, req)
	if err == nil {
		err = relay.Copy(client.Send, blob.Recv)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
