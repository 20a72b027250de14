package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
)

const (
	parallelLayers = 3
	// The pause after a failure of a registry doubles from the first to the second of these.
	leastPause = time.Second
	mostPause  = time.Minute
)

// Progress receives the number of bytes of an image that have arrived, and its size. Calls do not overlap.
type Progress = func(done, total int64)

// Pull makes sure that the node has an image.
func (e *Engine) Pull(ctx context.Context, ref model.ImageRef, p model.PullPolicy, tell Progress) (Image, error) {
	var im Image
	err := e.do(ctx, func(c *client) (err error) {
		im, err = e.ensure(ctx, c, ref, p, time.Time{}, tell)
		return err
	})
	return im, registry.About(ref, err)
}

// Fetch is like Pull for the container of a task. It waits for a containerd that is starting. After an
// *registry.LaterError, no task of the node asks for the image again before its time.
func (e *Engine) Fetch(ctx context.Context, id model.TaskID, spec model.Container, tell Progress) error {
	ref, err := model.ParseImage(spec.Image)
	if err != nil {
		return err
	}
	began := time.Now()
	return registry.About(ref, e.insist(ctx, func(c *client) error {
		first, cancel := context.WithTimeout(ctx, callTimeout) // the pull itself may take any time
		defer cancel()
		_, exists, err := c.baseOf(first, string(id))
		if status.Code(err) == codes.DeadlineExceeded {
			return errStuck
		}
		if err != nil || exists {
			return err
		}
		return e.provide(ctx, c, ref, spec, began, tell)
	}))
}

// Prefetch is Fetch for a task that the node does not have yet. It does not wait for containerd, and asks the registry
// even after a recent failure, because a user waits.
func (e *Engine) Prefetch(ctx context.Context, spec model.Container, tell Progress) error {
	ref, err := model.ParseImage(spec.Image)
	if err != nil {
		return err
	}
	return registry.About(ref, e.do(ctx, func(c *client) error { return e.provide(ctx, c, ref, spec, time.Time{}, tell) }))
}

// provide gets the image of a task by the managers' record of its tag, from its registry, or from other nodes.
func (e *Engine) provide(ctx context.Context, c *client, ref model.ImageRef, spec model.Container,
	began time.Time, tell Progress) error {
	if e.Follow != nil {
		settled, err := e.Follow(ctx, ref, spec.Pull, tell)
		if settled && err == nil {
			_, err = c.newBase(ctx, spec.Image) // it may unpack the image, for which a shim has no time
		}
		if settled || err != nil {
			return err
		}
	}
	if spec.Pull == model.PullMissing && !spec.PullChosen && ref.Digest == "" {
		if err := e.refresh(ctx, c, ref, began, tell); err != nil {
			return err
		}
	}
	return e.ensureWithPeers(ctx, c, ref, spec.Pull, began, tell)
}

// refresh pulls a tag that the node has, if it has moved in the registry. It leaves a loaded image alone, because the
// registry's image of that name may be a stranger's.
func (e *Engine) refresh(ctx context.Context, c *client, ref model.ImageRef, began time.Time, tell Progress) error {
	unlock, err := e.lock(ctx, ref.Full())
	if err != nil {
		return err
	}
	defer unlock()
	record, err := c.find(ctx, ref)
	if record == nil || fromArchive(record) {
		return err
	}
	if _, err := e.pull(ctx, c, ref, record.GetTarget().GetDigest(), began, tell); err != nil && ctx.Err() == nil {
		e.Registries.Warn("a task uses this node's copy of its image", "err", registry.About(ref, plain(err)))
	}
	return nil
}

// ensure pulls an image if necessary. Unless began is zero, the failure of another pull since then counts for this one.
func (e *Engine) ensure(ctx context.Context, c *client, ref model.ImageRef, p model.PullPolicy, began time.Time,
	tell Progress) (Image, error) {
	unlock, err := e.lock(ctx, ref.Full())
	if err != nil {
		return Image{}, err
	}
	defer unlock()
	record, err := c.find(ctx, ref)
	switch {
	case err != nil:
		return Image{}, err
	case record == nil && p == model.PullNever:
		return Image{}, fmt.Errorf("%w, and may not pull it: use `swarmnet image load`", ErrNotFound)
	case record == nil, p == model.PullAlways && ref.Digest == "":
		return e.pull(ctx, c, ref, "", began, tell)
	}
	t, err := walk(ctx, rootOf(record), c.read)
	partLost := status.Code(err) == codes.NotFound
	if partLost && p != model.PullNever && !fromArchive(record) {
		return e.pull(ctx, c, ref, "", began, tell)
	}
	if err != nil {
		return Image{}, err
	}
	_, err = c.ensureUnpacked(ctx, t)
	return t.image(ref), err
}

// attempt identifies pulls that have the same result.
type attempt struct {
	ref   model.ImageRef
	login model.Login
	has   string
}

// failure is the result of the last attempt.
type failure struct {
	err   error
	until time.Time
	pause time.Duration
}

// pull downloads an image. If has is set, it is the digest of a copy that would do, and the image is not returned.
func (e *Engine) pull(ctx context.Context, c *client, ref model.ImageRef, has string, began time.Time, tell Progress,
) (im Image, err error) {
	login, _ := registry.LoginOf(ctx, ref.Registry)
	key := attempt{ref, login, has}
	e.mu.Lock()
	maps.DeleteFunc(e.failed, func(_ attempt, f failure) bool { return time.Since(f.until) > 2*mostPause })
	last := e.failed[key]
	e.mu.Unlock()
	if !began.IsZero() && began.Before(last.until) {
		return Image{}, last.err
	}
	registries, asked := e.Registries, time.Now()
	hasCopy := has != ""
	if hasCopy {
		registries = registries.Optional()
	}
	err = c.leasedAs(ctx, "pull-"+model.DeriveID(ref.Full()), func(ctx context.Context) error {
		return registries.Fetch(ctx, ref, func(root oci.Descriptor, blobs registry.BlobSource) (err error) {
			if root.Digest.String() != has {
				from := Copy{Root: root, Open: blobs, unconfirmed: !e.registryConfirmsTag(ctx, ref)}
				im, err = e.download(ctx, c, ref, from, tell)
			}
			return err
		})
	})
	f := failure{err: err, until: time.Now()}
	if later, ok := errors.AsType[*registry.LaterError](err); ok {
		f.pause = min(max(2*last.pause, leastPause), mostPause)
		f.until = f.until.Add(max(f.pause, time.Until(later.At)))
		f.err = &registry.LaterError{Err: later.Err, At: f.until}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case err == nil && hasCopy: // the answer also counts for the tasks that were waiting
		e.failed[key] = failure{until: asked}
	case err != nil && ctx.Err() == nil && status.Code(err) == codes.Unknown:
		e.failed[key] = f
	default: // the end of a task and the failures of containerd say nothing about the registry
		delete(e.failed, key)
	}
	return im, f.err
}

// lock lets one caller at a time work on a name, so that the tasks of a service download their image once.
func (e *Engine) lock(ctx context.Context, name string) (unlock func(), err error) {
	for {
		e.mu.Lock()
		other := e.fetching[name]
		if other == nil {
			e.fetching[name] = make(chan struct{})
			e.mu.Unlock()
			return func() {
				e.mu.Lock()
				defer e.mu.Unlock()
				close(e.fetching[name])
				delete(e.fetching, name)
			}, nil
		}
		e.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (e *Engine) download(ctx context.Context, c *client, ref model.ImageRef, from Copy, tell Progress,
) (Image, error) {
	t, err := walk(ctx, from.Root, func(ctx context.Context, d oci.Descriptor, into any) error {
		if d.Size > maxDocument {
			return fmt.Errorf("its document %q has more than %d bytes", d.Digest, maxDocument)
		}
		if err := e.fetch(ctx, c, from.Open, d, func(int64) {}); err != nil {
			return err
		}
		return c.read(ctx, d, into)
	})
	if err != nil {
		return Image{}, err
	}
	var mu sync.Mutex
	var done int64
	g, layerCtx := errgroup.WithContext(ctx)
	g.SetLimit(parallelLayers)
	for _, d := range t.layers {
		var had int64
		g.Go(func() error {
			return e.fetch(layerCtx, c, from.Open, d, func(has int64) {
				mu.Lock()
				defer mu.Unlock()
				done, had = done+has-had, has
				tell(done, max(1, t.size()))
			})
		})
	}
	if err := g.Wait(); err != nil {
		return Image{}, err
	}
	return c.install(ctx, ref, t, from.labels())
}
