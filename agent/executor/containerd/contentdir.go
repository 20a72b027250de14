package containerd

import (
	"cmp"
	"context"

	"github.com/containerd/containerd/api/services/introspection/v1"
)

// ContentDir returns the directory in which containerd stores the layers of images, or "" if it does not tell. It
// asks each containerd once.
func (e *Engine) ContentDir(ctx context.Context) (dir string) {
	if e.Version() == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	_ = e.do(ctx, func(c *client) (err error) { // the next call asks again
		dir, err = c.contentRoot(ctx)
		return err
	})
	return dir
}

func (c *client) contentRoot(ctx context.Context) (dir string, err error) {
	if known := c.contentDir.Load(); known != nil {
		return *known, nil
	}
	req := &introspection.PluginsRequest{Filters: []string{"type==io.containerd.content.v1"}}
	all, err := introspection.NewIntrospectionClient(c.conn).Plugins(ctx, req)
	for _, p := range all.GetPlugins() {
		dir = cmp.Or(dir, p.GetExports()["root"])
	}
	if err == nil {
		c.contentDir.Store(&dir)
	}
	return dir, err
}
