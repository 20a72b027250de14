package containerd

import (
	"cmp"
	"context"

	"github.com/containerd/containerd/api/services/introspection/v1"
)

// ContentDir returns the directory in which containerd stores the layers of images, or "" if it does not tell.
func (e *Engine) ContentDir(ctx context.Context) (dir string, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	err = e.do(ctx, func(c *client) error {
		req := &introspection.PluginsRequest{Filters: []string{"type==io.containerd.content.v1"}}
		all, err := introspection.NewIntrospectionClient(c.conn).Plugins(ctx, req)
		for _, p := range all.GetPlugins() {
			dir = cmp.Or(dir, p.GetExports()["root"])
		}
		return err
	})
	return dir, err
}
