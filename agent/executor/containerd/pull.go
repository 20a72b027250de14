package containerd

import (
	"context"
	"fmt"
	"io"
	"sync"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"
	"oras.land/oras-go/v2/registry/remote"

	"github.com/swarmnet/swarmnet"
)

const (
	parallelLayers = 3
	layerAttempts  = 3
)

// Progress receives the number of bytes of an image that have arrived, and its size. Calls do not overlap.
type Progress = func(done, total int64)

// Pull makes sure that the node has an image.
func (e *Engine) Pull(ctx context.Context, ref swarmnet.ImageRef, p swarmnet.PullPolicy, tell Progress) (Image, error) {
	var im Image
	err := e.do(ctx, func(c *client) (err error) {
		im, err = e.ensure(ctx, c, ref, p, tell)
		return err
	})
	return im, about(ref, err)
}

// Fetch is like Pull for the container of a task. It waits for a containerd that is starting.
func (e *Engine) Fetch(ctx context.Context, id swarmnet.TaskID, spec swarmnet.Container, tell Progress) error {
	ref, err := swarmnet.ParseImage(spec.Image)
	if err != nil {
		return err
	}
	return about(ref, e.insist(ctx, func(c *client) error {
		_, exists, err := c.baseOf(ctx, string(id))
		if err == nil && !exists {
			_, err = e.ensure(ctx, c, ref, spec.Pull, tell)
		}
		return err
	}))
}

func (e *Engine) ensure(ctx context.Context, c *client, ref swarmnet.ImageRef, p swarmnet.PullPolicy, tell Progress,
) (Image, error) {
	unlock, err := e.lock(ctx, ref.Full())
	if err != nil {
		return Image{}, err
	}
	defer unlock()
	record, err := c.find(ctx, ref)
	switch {
	case err != nil:
		return Image{}, err
	case record == nil && p == swarmnet.PullNever:
		return Image{}, fmt.Errorf("%w, and may not pull it: use `swarmnet image load` there", ErrNotFound)
	case record == nil, p == swarmnet.PullAlways && ref.Digest == "":
		var im Image
		err := c.leased(ctx, func(ctx context.Context) (err error) {
			im, err = e.download(ctx, c, ref, tell)
			return err
		})
		return im, err
	}
	t, err := walk(ctx, rootOf(record), c.read)
	if err != nil {
		return Image{}, err
	}
	_, unpacked, err := c.snapshotter(ctx, t)
	if err == nil && !unpacked { // another tool has stored it
		err = c.leased(ctx, func(ctx context.Context) error { return c.unpack(ctx, t) })
	}
	return t.image(ref), err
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

func (e *Engine) download(ctx context.Context, c *client, ref swarmnet.ImageRef, tell Progress) (Image, error) {
	repo, root, err := e.Registries.open(ctx, ref)
	if err != nil {
		return Image{}, err
	}
	t, err := walk(ctx, root, func(ctx context.Context, d oci.Descriptor, into any) error {
		if d.Size > maxDocument {
			return fmt.Errorf("its document %q has more than %d bytes", d.Digest, maxDocument)
		}
		if err := c.fetch(ctx, repo, d, func(int64) {}); err != nil {
			return err
		}
		return c.read(ctx, d, into)
	})
	if err != nil {
		return Image{}, err
	}
	var mu sync.Mutex
	var done int64
	count := func(n int64) {
		mu.Lock()
		defer mu.Unlock()
		done += n
		tell(done, max(1, t.size()))
	}
	g, layerCtx := errgroup.WithContext(ctx)
	g.SetLimit(parallelLayers)
	for _, d := range t.layers {
		g.Go(func() (err error) {
			for range layerAttempts {
				var got int64
				if err = c.fetch(layerCtx, repo, d, func(n int64) { got += n; count(n) }); err == nil {
					break
				}
				count(-got)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return Image{}, err
	}
	return c.install(ctx, ref, t, nil)
}

// fetch copies a blob from a registry unless it is stored. It passes the number of bytes of each step to count.
func (c *client) fetch(ctx context.Context, repo *remote.Repository, d oci.Descriptor, count counter) error {
	if err := d.Digest.Validate(); err != nil {
		return fmt.Errorf("its part %q: %w", d.Digest, err)
	}
	if has, err := c.has(ctx, d.Digest); has || err != nil {
		count(d.Size)
		return err
	}
	body, err := repo.Fetch(ctx, d)
	if err != nil {
		return err
	}
	defer body.Close()
	got, err := c.write(ctx, io.TeeReader(io.LimitReader(body, d.Size), count))
	if err == nil && got.Digest != d.Digest {
		return fmt.Errorf("its part %s arrived damaged", d.Digest)
	}
	return err
}

type counter func(int64)

func (c counter) Write(b []byte) (int, error) {
	c(int64(len(b)))
	return len(b), nil
}
