package ops

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// LoadOptions are the settings of LoadImages.
type LoadOptions struct {
	// Platforms are those to load. Empty: all.
	Platforms []oci.Platform
	// NodeChosen means that the client's requests are relayed to a node, and that no other may get the images.
	NodeChosen bool
	// Note gets a line for each node that was chosen, and for each platform that was skipped. It may be nil.
	Note func(line string)
	// Unused gets a line for each tag that still means another image in the cluster. The default is Note.
	Unused func(line string)
	// Progress may be nil.
	Progress func(LoadProgress)
}

// LoadProgress is the state of a load.
type LoadProgress struct {
	Node        string // empty while the archive is read
	Done, Total int64  // bytes before compression; Total is 0 while the archive is read
}

// LoadedImage is a name that LoadImages has loaded.
type LoadedImage struct {
	Ref       model.ImageRef // with the digest that the client has computed; it may lack a tag
	Platforms []string       // those whose layers a node got, as OS/ARCHITECTURE, in order
	Nodes     []model.NodeID // none for a node outside a cluster
}

// LoadImages loads an archive into one node for each of its platforms. The client's own node comes first. Nothing is
// sent unless each image fits a node, and a node gets only the layers that it lacks. Then the managers record
// the tags.
func (c Client) LoadImages(ctx context.Context, r io.Reader, o LoadOptions) ([]LoadedImage, error) {
	if o.Note == nil {
		o.Note = func(string) {}
	}
	if o.Unused == nil {
		o.Unused = o.Note
	}
	if o.Progress == nil {
		o.Progress = func(LoadProgress) {}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	plan, err := c.newLoadPlan(ctx, o) // before the archive, which may take minutes
	if err != nil {
		return nil, err
	}
	archive, err := imagearchive.Open(ctx, r, func(n int64) { o.Progress(LoadProgress{Done: n}) })
	if err != nil {
		return nil, err
	}
	defer archive.Close()
	images, err := archive.Images(o.Platforms)
	if err != nil {
		return nil, err
	}
	if err := plan.assign(ctx, images); err != nil {
		return nil, err
	}
	loaded := make([]LoadedImage, len(images))
	for _, t := range plan.targets {
		if t != plan.own {
			o.Note("loading into node " + t.name)
		}
		answer, err := t.upload(ctx, archive.Archive, o.Progress)
		if err != nil && len(plan.targets) > 1 {
			return nil, fmt.Errorf("node %s: %s", t.name, Message(err))
		}
		if err != nil {
			return nil, err
		}
		if err := t.confirm(answer, loaded); err != nil {
			return nil, err
		}
	}
	if err := plan.record(ctx, loaded); err != nil {
		return nil, err
	}
	return loaded, nil
}

// record makes the images the meaning of their tags, if the client has a manager.
func (p *loadPlan) record(ctx context.Context, loaded []LoadedImage) error {
	var unrecorded atomic.Bool
	var g errgroup.Group
	g.SetLimit(imagetags.RecordsAtOnce)
	for _, im := range loaded {
		if im.Ref.Tag == "" || len(im.Nodes) == 0 {
			continue
		}
		g.Go(func() error {
			recorded, err := p.client.RecordTag(ctx, &pb.RecordTagRequest{
				Name: im.Ref.Short(), Digest: im.Ref.Digest, Platforms: im.Platforms,
				Nodes: ordered.Map(im.Nodes, func(id model.NodeID) string { return string(id) }),
			})
			if !recorded {
				unrecorded.Store(true)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if unrecorded.Load() && p.own != nil {
		for _, line := range p.own.warnings {
			p.options.Unused(line)
		}
	}
	return nil
}

// confirm compares a node's answer with the archive, and adds the node to loaded.
func (t *loadTarget) confirm(answer []*pb.Image, loaded []LoadedImage) error {
	if len(answer) != len(t.shares) {
		return fmt.Errorf("node %s has loaded %d images instead of %d", t.name, len(answer), len(t.shares))
	}
	for i, s := range t.shares {
		im := &loaded[s.index]
		im.Ref = s.Ref
		im.Ref.Digest = s.Root.Digest.String()
		if got := answer[i].GetDigest(); got != im.Ref.Digest {
			return fmt.Errorf("node %s has loaded %s as %.80q, but its digest is %s",
				t.name, s.Ref.Short(), got, im.Ref.Digest)
		}
		for _, v := range s.variants {
			if len(s.variants) == 1 || v.Config.Architecture == answer[i].GetConfig().GetArchitecture() {
				im.Platforms = append(im.Platforms, v.Platform())
			}
		}
		slices.Sort(im.Platforms)
		if t.id != "" {
			im.Nodes = append(im.Nodes, t.id)
		}
	}
	return nil
}
