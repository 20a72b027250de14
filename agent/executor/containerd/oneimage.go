package containerd

import (
	"context"
	"slices"

	"github.com/containerd/containerd/api/services/containers/v1"
	"google.golang.org/grpc/codes"

	"github.com/swarmnet/swarmnet/model"
)

// ImagesNamed is Images for those that a name or the beginning of a digest may mean, under all their names.
func (e *Engine) ImagesNamed(ctx context.Context, name string) (out []Image, err error) {
	ref, _ := model.ParseImage(name) // it may be an id
	err = e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		meant := map[string]bool{ref.Digest: true}
		for _, s := range matching(all, name) {
			meant[s.ref.Digest] = true
		}
		for _, s := range all {
			if meant[s.ref.Digest] {
				out = append(out, c.describe(ctx, s))
			}
		}
		return err
	})
	return out, err
}

// ImageOf returns the image of a task's container, without a tag. exists is false if the task has no container. An
// image that was removed by force has only its Ref.
func (e *Engine) ImageOf(ctx context.Context, id model.TaskID) (im Image, exists bool, err error) {
	err = e.do(ctx, func(c *client) error {
		m, err := c.containers.Get(ctx, &containers.GetContainerRequest{ID: string(id)})
		if err != nil {
			return unless(codes.NotFound, err)
		}
		ref, err := model.ParseImage(m.GetContainer().GetImage())
		if err != nil {
			return err
		}
		ref.Tag = ""
		exists = true
		im, err = c.describeDigest(ctx, ref)
		return err
	})
	return im, exists, err
}

// describeDigest returns the image with the digest of ref. It sends no request if it has the documents.
func (c *client) describeDigest(ctx context.Context, ref model.ImageRef) (im Image, err error) {
	if t, ok := c.documents.get(ref.Digest); ok {
		return t.image(ref), nil
	}
	all, err := c.list(ctx)
	if i := slices.IndexFunc(all, func(s *stored) bool { return s.ref.Digest == ref.Digest }); i >= 0 {
		im = c.describe(ctx, all[i])
	}
	im.Ref = ref
	return im, err
}
