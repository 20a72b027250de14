package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/containerd/api/services/images/v1"
	"google.golang.org/grpc/codes"

	"github.com/swarmnet/swarmnet/model"
)

// Tagged is the image to which a tag leads on this node.
type Tagged struct {
	Digest string // empty if there is none
	// Loaded means that it is from an archive, and LoadedHere that this node has read that.
	Loaded, LoadedHere bool
}

// Tagged returns the image to which a tag leads on this node.
func (e *Engine) Tagged(ctx context.Context, ref model.ImageRef) (out Tagged, err error) {
	err = e.do(ctx, func(c *client) error {
		record, err := c.find(ctx, ref)
		out = Tagged{record.GetTarget().GetDigest(), fromArchive(record), record.GetLabels()[loadedLabel] != ""}
		return err
	})
	return out, err
}

// TakeLoad lets a tag lead to a loaded image, which it fetches from other nodes if necessary.
func (e *Engine) TakeLoad(ctx context.Context, tag model.ImageRef, load model.ImageLoad, p model.PullPolicy,
	tell Progress) error {
	pinned := tag
	pinned.Digest = load.Digest
	take := func(c *client) error {
		if err := e.ensureWithPeers(ctx, c, pinned, p, time.Time{}, tell); err != nil {
			return err
		}
		return e.pointTag(ctx, c, tag, load)
	}
	return e.do(ctx, func(c *client) error {
		err := take(c)
		if errors.Is(err, errJustRemoved) {
			err = take(c)
		}
		return err
	})
}

// errJustRemoved means that RemoveUnused took an image after it was fetched, and before a tag led to it.
var errJustRemoved = fmt.Errorf("%w any more", ErrNotFound)

// pointTag lets a tag lead to a loaded image that the node has.
func (e *Engine) pointTag(ctx context.Context, c *client, tag model.ImageRef, load model.ImageLoad) error {
	pinned := tag
	pinned.Digest = load.Digest
	unlock, err := e.lock(ctx, pinned.Full())
	if err != nil {
		return err
	}
	defer unlock()
	all, err := c.list(ctx)
	if slices.ContainsFunc(all, func(s *stored) bool { return s.ref == pinned && s.holdsTag() }) {
		return nil
	}
	i := slices.IndexFunc(all, func(s *stored) bool { return s.ref.Digest == load.Digest })
	if i < 0 {
		return cmp.Or(err, errJustRemoved)
	}
	record := &images.Image{
		Name: pinned.Full(), Target: all[i].records[0].GetTarget(), Labels: Copy{Loaded: load.At}.labels(),
	}
	_, err = c.images.Create(ctx, &images.CreateImageRequest{Image: record})
	if unless(codes.AlreadyExists, err) != nil {
		return err
	}
	record.Name = tag.Full()
	return c.put(ctx, record)
}
