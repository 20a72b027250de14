package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// loadListTimeout bounds the wait for the list of nodes, because a load on a node must also work without managers.
const loadListTimeout = 5 * time.Second

// loadTarget is a node that may get images.
type loadTarget struct {
	id      model.NodeID
	name    string
	arch    string // empty if neither the node nor a manager tells it
	absence string // why it cannot take images now
	relayed bool
	api     pb.ImagesClient
	shares  []loadShare

	warnings []string // see pb.UploadImagesResponse
}

// loadShare is the part of an image for one node.
type loadShare struct {
	imagearchive.Named
	index    int                    // among the archive's images
	variants []imagearchive.Variant // several only if the node's architecture is unknown
}

// loadPlan chooses the nodes of a load.
type loadPlan struct {
	client  Client
	options LoadOptions
	own     *loadTarget // the client's node, or nil
	nodes   []Node      // the cluster's nodes with containerd, the best first
	images  []imagearchive.Image
	covered [][]string // for each image, the architectures of the variants that have a node
	targets []*loadTarget
}

// newLoadPlan fails if there is no node for any archive.
func (c Client) newLoadPlan(ctx context.Context, o LoadOptions) (*loadPlan, error) {
	p := &loadPlan{client: c, options: o}
	if c.Remote != nil {
		err := p.listNodes(ctx)
		if err == nil && !slices.ContainsFunc(p.nodes, takesImages) {
			err = errors.New("no node is ready and has containerd: see `swarmnet doctor`")
		}
		return p, err
	}
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	info, err := c.info(ctx)
	if err != nil {
		return nil, err
	}
	p.own = &loadTarget{id: model.NodeID(info.GetNodeId()), name: info.GetHostname(), relayed: o.NodeChosen}
	return p, p.own.check(ctx, conn)
}

func takesImages(n Node) bool { return n.Status.State == model.NodeReady }

// listNodes orders the nodes by lasting properties only, so that the next load finds the layers of this one.
func (p *loadPlan) listNodes(ctx context.Context) error {
	rank := func(n Node) int {
		switch {
		case n.Spec.Role == model.RoleManager:
			return 0
		case n.Spec.Availability == model.AvailabilityDrain:
			return 3
		case n.Description.OutboundOnly:
			return 2
		}
		return 1
	}
	nodes, err := p.client.Nodes(ctx)
	p.nodes = slices.DeleteFunc(nodes, func(n Node) bool { return n.Description.Containerd == "" })
	slices.SortStableFunc(p.nodes, func(a, b Node) int { return rank(a) - rank(b) })
	return err
}

// check asks the node whether it can take images.
func (t *loadTarget) check(ctx context.Context, conn grpc.ClientConnInterface) error {
	t.api = pb.NewImagesClient(conn)
	answer, err := t.api.CheckUpload(ctx, &pb.CheckUploadRequest{})
	t.arch = cmp.Or(t.arch, answer.GetArchitecture())
	return err
}

// assign gives each variant to the best node that runs it. It fails if an image has no node.
func (p *loadPlan) assign(ctx context.Context, images []imagearchive.Image) error {
	p.images = images
	p.covered = make([][]string, len(images))
	if p.own != nil {
		p.assignOwn(ctx)
	}
	var absent []*loadTarget
	for _, n := range p.nodes {
		t := &loadTarget{id: n.ID, name: n.Name(), arch: n.Description.Arch, relayed: true}
		if len(p.sharesOf(t)) == 0 {
			continue
		}
		switch err := p.connect(ctx, n, t); status.Code(err) {
		case codes.OK:
			p.take(t)
		case codes.Unavailable, codes.FailedPrecondition:
			absent = append(absent, t)
			t.absence = status.Convert(err).Message()
		default:
			return err
		}
	}
	return p.reportGaps(absent)
}

// reportGaps fails if an image has no node. Otherwise it notes the platforms whose nodes are all absent.
func (p *loadPlan) reportGaps(absent []*loadTarget) error {
	var skipped []string
	for _, t := range absent {
		for _, s := range p.sharesOf(t) {
			v := s.variants[0]
			line := fmt.Sprintf("cannot load %s for %s into node %s: %s",
				s.Ref.Short(), v.Platform(), t.name, t.absence)
			if p.covered[s.index] == nil {
				return errors.New(line)
			}
			p.covered[s.index] = append(p.covered[s.index], v.Config.Architecture) // one line is enough
			skipped = append(skipped, line)
		}
	}
	for i, im := range p.images {
		if p.covered[i] == nil {
			return p.misfit(im)
		}
	}
	for _, line := range skipped {
		p.options.Note(line)
	}
	return nil
}

// assignOwn gives the client's node its variants, and lists the other nodes if they may get the rest.
func (p *loadPlan) assignOwn(ctx context.Context) {
	foreign := slices.ContainsFunc(p.images, func(im imagearchive.Image) bool {
		_, fits := im.For(p.own.arch)
		return !fits || len(im.Architectures()) > 1
	})
	if foreign && p.own.id != "" {
		ctx, cancel := context.WithTimeout(ctx, loadListTimeout)
		defer cancel()
		code := status.Code(p.listNodes(ctx)) // a worker is refused
		silent := code == codes.DeadlineExceeded || code == codes.Unavailable
		if silent && !p.options.NodeChosen {
			p.options.Note("no answer from the managers: only this node's platform is loaded")
		}
	}
	if i := slices.IndexFunc(p.nodes, func(n Node) bool { return n.ID == p.own.id }); i >= 0 {
		p.own.arch = p.nodes[i].Description.Arch
	}
	if p.options.NodeChosen {
		p.nodes = nil
	}
	p.take(p.own)
}

// connect opens a connection that lasts until ctx ends.
func (p *loadPlan) connect(ctx context.Context, n Node, t *loadTarget) error {
	if !takesImages(n) {
		return status.Error(codes.Unavailable, "it is not ready")
	}
	manager, err := p.client.Dial(ctx)
	if err != nil {
		return err
	}
	conn, err := relay.Dial(ctx, manager, string(n.ID))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	return t.check(ctx, conn)
}

// sharesOf returns the variants that a node runs, and that no other has taken.
func (p *loadPlan) sharesOf(t *loadTarget) (shares []loadShare) {
	for i, im := range p.images {
		architectures := []string{t.arch}
		if t.arch == "" {
			architectures = im.Architectures()
		}
		s := loadShare{Named: im.Named, index: i}
		for _, arch := range architectures {
			v, fits := im.For(arch)
			if fits && !slices.Contains(p.covered[i], v.Config.Architecture) {
				s.variants = append(s.variants, v)
			}
		}
		if s.variants != nil {
			shares = append(shares, s)
		}
	}
	return shares
}

func (p *loadPlan) take(t *loadTarget) {
	t.shares = p.sharesOf(t)
	for _, s := range t.shares {
		for _, v := range s.variants {
			p.covered[s.index] = append(p.covered[s.index], v.Config.Architecture)
		}
	}
	if t.shares != nil {
		p.targets = append(p.targets, t)
	}
}

// misfit explains why no node takes an image.
func (p *loadPlan) misfit(im imagearchive.Image) error {
	who := "the nodes with containerd are"
	var architectures []string
	for _, n := range p.nodes {
		architectures = append(architectures, n.Description.Arch)
	}
	if architectures == nil {
		who = "node " + p.own.name + " is"
		architectures = []string{cmp.Or(p.own.arch, "ARCHITECTURE")}
	}
	return im.Misfit(who, architectures...)
}
