package containerd

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/images/v1"
	"github.com/containerd/containerd/api/services/leases/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/model"
)

// keptLabel marks an image that a user has pulled by its digest. One pulled by its tag has a record for that instead.
const keptLabel = "swarmnet.kept"

// Keep notes that a user has asked for an image by hand. See Unused.
func (e *Engine) Keep(ctx context.Context, ref model.ImageRef) error {
	return e.do(ctx, func(c *client) error {
		record, err := c.find(ctx, ref)
		if record == nil || record.GetLabels()[keptLabel] != "" || !strings.Contains(record.GetName(), "@") {
			return err
		}
		record.Labels = map[string]string{keptLabel: "true"}
		_, err = c.images.Update(ctx, &images.UpdateImageRequest{
			Image:      record, // containerd 2 crashes if the target is missing, although the mask leaves it out
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"labels." + keptLabel}},
		})
		return err
	})
}

// Unused is an image without a container.
type Unused struct {
	Image
	// ByHand means that a user has loaded or pulled it. Outdated means that a later one of its repository has come.
	ByHand, Outdated bool
	// Superseded means that it was loaded under a tag which has led to two other images since.
	Superseded bool
	// FromArchive means that it was loaded on this node or another, so that no registry may have it.
	FromArchive bool

	stored *stored
}

// UnusedImages returns the images without a container, ordered by name.
func (e *Engine) UnusedImages(ctx context.Context) (out []Unused, err error) {
	err = e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		if err != nil {
			return err
		}
		users, err := e.users(ctx, c)
		for _, s := range all {
			later := func(o *stored) bool { return o.ref.Repository() == s.ref.Repository() && o.came.After(s.came) }
			if users[s.ref.Digest] == "" {
				out = append(out, Unused{
					Image: c.describe(ctx, s), ByHand: s.byHand(), Outdated: slices.ContainsFunc(all, later),
					Superseded: s.superseded(all), FromArchive: slices.ContainsFunc(s.records, fromArchive), stored: s,
				})
			}
		}
		return err
	})
	return out, err
}

func (s *stored) byHand() bool {
	return slices.ContainsFunc(s.records, func(m *images.Image) bool {
		return !strings.Contains(m.GetName(), "@") || m.GetLabels()[loadedLabel]+m.GetLabels()[keptLabel] != ""
	})
}

// superseded spares the predecessor of a tag's image, because a deploy may just have chosen it.
func (s *stored) superseded(all []*stored) bool {
	if s.current || s.ref.Tag == "" || s.loaded().IsZero() || s.records[0].GetLabels()[keptLabel] != "" {
		return false
	}
	return slices.ContainsFunc(all, func(o *stored) bool {
		return o.ref.Short() == s.ref.Short() && !o.current && o.loaded().After(s.loaded())
	})
}

// ContainerImages returns the digest of each container's image, by the container's id.
func (e *Engine) ContainerImages(ctx context.Context) (map[string]string, error) {
	digests := map[string]string{}
	return digests, e.do(ctx, func(c *client) error {
		return e.eachContainer(ctx, c, func(m *containers.Container) {
			_, digests[m.GetID()], _ = strings.Cut(m.GetImage(), "@")
		})
	})
}

// users returns the id of a container for the digest of each image that has any.
func (e *Engine) users(ctx context.Context, c *client) (map[string]string, error) {
	users := map[string]string{}
	return users, e.eachContainer(ctx, c, func(m *containers.Container) {
		_, digest, _ := strings.Cut(m.GetImage(), "@")
		users[digest] = m.GetID()
	})
}

// RemoveUnused removes an image unless it is needed by now. No task can fetch it meanwhile: so either needed knows of
// the task, or the task pulls the image again.
func (e *Engine) RemoveUnused(ctx context.Context, u Unused, needed func() bool) (removed bool, err error) {
	unlock, err := e.lock(ctx, u.stored.ref.Full())
	if err != nil {
		return false, err
	}
	defer unlock()
	err = e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		i := slices.IndexFunc(all, func(s *stored) bool { return s.ref == u.stored.ref })
		if i < 0 && !u.stored.current { // it loses its former tag when the image of that tag is removed
			untagged := u.stored.ref
			untagged.Tag = ""
			i = slices.IndexFunc(all, func(s *stored) bool { return s.ref == untagged })
		}
		if err != nil || i < 0 {
			return err
		}
		askedForAgain := all[i].byHand() != u.ByHand || all[i].current && !u.stored.current
		if askedForAgain || needed() {
			return nil
		}
		removed = true
		return c.remove(ctx, all[i], all)
	})
	return removed && err == nil, err
}

// RemoveDownloads removes the parts of images that failed pulls have kept.
func (e *Engine) RemoveDownloads(ctx context.Context) error {
	return e.do(ctx, func(c *client) error {
		api := leases.NewLeasesClient(c.conn)
		all, err := api.List(ctx, &leases.ListRequest{})
		for _, l := range all.GetLeases() {
			_, failed := api.Delete(ctx, &leases.DeleteRequest{ID: l.GetID(), Sync: true})
			err = cmp.Or(err, unless(codes.NotFound, failed))
		}
		return err
	})
}
