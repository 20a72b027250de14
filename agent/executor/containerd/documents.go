package containerd

import (
	"context"
	"maps"
	"sync"
)

// documents keeps the documents of stored images by their digest, under which they never change. It only serves
// descriptions. A pull or a start reads from containerd, because it must notice a lost blob.
type documents struct {
	mu    sync.Mutex
	trees map[string]tree
}

func (d *documents) get(digest string) (t tree, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t, ok = d.trees[digest]
	return t, ok
}

func (d *documents) put(digest string, t tree) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.trees == nil {
		d.trees = map[string]tree{}
	}
	d.trees[digest] = t
}

func (d *documents) forget(digest string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.trees, digest)
}

// keepOnly forgets all other images. Another client of containerd may have removed them.
func (d *documents) keepOnly(all []*stored) {
	listed := make(map[string]bool, len(all))
	for _, s := range all {
		listed[s.ref.Digest] = true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.trees, func(digest string, _ tree) bool { return !listed[digest] })
}

// documentsOf returns the documents of an image, which the caller must not change. It keeps no failure.
func (c *client) documentsOf(ctx context.Context, s *stored) (tree, error) {
	if t, ok := c.documents.get(s.ref.Digest); ok {
		return t, nil
	}
	t, err := walk(ctx, rootOf(s.records[0]), c.read)
	if err == nil {
		c.documents.put(s.ref.Digest, t)
	}
	return t, err
}
