package containerd

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/model"
)

// The unnamed volumes of a service's task end with it. Those of a plain container become anonymous volumes, as in
// Docker: ordinary volumes with a generated name and a label.

// anonymousName is derived from the container, so that no record is needed of which volumes were created for it.
func anonymousName(id model.TaskID, target string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(string(id)+target)))
}

// OwnsVolume reports whether m is an anonymous volume that was created for this container.
func OwnsVolume(id model.TaskID, m model.Mount) bool {
	return m.Source == anonymousName(id, m.Target)
}

// NameVolumes returns the mounts of a plain container, with an anonymous volume for each unnamed one and for each
// VOLUME of its image. It leaves out the latter if the image cannot be read now.
func (e *Engine) NameVolumes(ctx context.Context, id model.TaskID, t model.TaskSpec) []model.Mount {
	if t.Container == nil {
		return t.Mounts
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	var b base
	_ = e.do(ctx, func(c *client) (err error) {
		b, _, err = c.baseFor(ctx, string(id), t.Container.Image)
		return err
	})
	mounts := slices.Clone(imagearchive.WithVolumes(t.Mounts, b.Config))
	for i, m := range mounts {
		if m.Unnamed() && m.Validate() == nil { // the caller refuses the others
			mounts[i].Source = anonymousName(id, m.Target)
		}
	}
	return mounts
}

// CreateAnonymous creates the missing anonymous volumes among the mounts from NameVolumes. If the container has already
// run with unnamed volumes, their directories are moved, which a running container does not notice.
func (cfg Config) CreateAnonymous(id model.TaskID, mounts []model.Mount) error {
	for _, m := range mounts {
		if !OwnsVolume(id, m) {
			continue
		}
		if _, err := cfg.ensureVolume(id, m); err != nil {
			return aboutVolume(m, err)
		}
	}
	return nil
}
