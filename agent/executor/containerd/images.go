package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/api/services/images/v1"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
)

// ErrNotFound means that an image or a volume is not on this node.
var ErrNotFound = errors.New("this node does not have it")

// loadedLabel marks an image that came from an archive.
const loadedLabel = "swarmnet.loaded"

// Image is an image on this node. Its slices and maps are shared, and must not be changed.
type Image struct {
	Ref     model.ImageRef // with its digest
	Size    int64          // of its layers, as they were transferred
	Created time.Time
	Ports   []string // exposed ports, as PORT/PROTO
	Config  oci.Image
	Layers  []oci.Descriptor

	CheckTest  []string // of its HEALTHCHECK, in Docker's form
	CheckTimes model.ImageCheck
}

func (t tree) image(ref model.ImageRef) Image {
	ref.Digest = t.path[0].Digest.String()
	im := Image{Ref: ref, Size: t.size(), Config: t.config, Layers: t.layers}
	im.Ports = slices.Sorted(maps.Keys(t.config.Config.ExposedPorts))
	im.CheckTest = t.docker.Healthcheck.Test
	im.CheckTimes = t.docker.checkTimes()
	if t.config.Created != nil {
		im.Created = *t.config.Created
	}
	return im
}

func rootOf(m *images.Image) oci.Descriptor {
	d := m.GetTarget()
	return oci.Descriptor{MediaType: d.GetMediaType(), Digest: digest.Digest(d.GetDigest()), Size: d.GetSize()}
}

// find returns a record of an image, or nil. If ref has a digest, the name does not matter.
func (c *client) find(ctx context.Context, ref model.ImageRef) (*images.Image, error) {
	all, err := c.list(ctx)
	for _, s := range all {
		if s.ref.Digest == ref.Digest || ref.Digest == "" && s.current && s.ref.Short() == ref.Short() {
			return s.records[0], nil
		}
	}
	return nil, err
}

// install unpacks an image and then names it. A second name with the digest keeps it when its tag moves on, because a
// service may still need it.
func (c *client) install(ctx context.Context, ref model.ImageRef, t tree, labels map[string]string) (Image, error) {
	if err := c.unpack(ctx, t); err != nil {
		return Image{}, err
	}
	if err := c.syncBlobs(ctx); err != nil {
		return Image{}, err
	}
	im := t.image(ref)
	names := []string{im.Ref.Full()}
	if ref.Digest == "" {
		names = append(names, ref.Full())
	}
	for _, name := range names {
		if err := c.put(ctx, &images.Image{Name: name, Target: toAPI(t.path[0]), Labels: labels}); err != nil {
			return im, err
		}
	}
	return im, nil
}

func (c *client) put(ctx context.Context, record *images.Image) error {
	_, err := c.images.Create(ctx, &images.CreateImageRequest{Image: record})
	if status.Code(err) == codes.AlreadyExists {
		_, err = c.images.Update(ctx, &images.UpdateImageRequest{Image: record})
	}
	return err
}

// ResolveTag returns the summary of a service's image. It asks the registry, unless the policy forbids that or
// the image was loaded from an archive. If the registry fails, the node's copy counts, and warning wraps its error.
func (e *Engine) ResolveTag(ctx context.Context, ref model.ImageRef, p model.PullPolicy,
) (found registry.Summary, warning, err error) {
	var local *images.Image
	if p != model.PullAlways {
		_ = e.do(ctx, func(c *client) (err error) { // a manager needs no containerd
			local, err = c.find(ctx, ref)
			return err
		})
	}
	own := ref
	own.Digest = local.GetTarget().GetDigest()
	switch {
	case p == model.PullNever && local == nil:
		return found, fmt.Errorf("%v: each node uses its own image of that name", registry.About(ref, ErrNotFound)), nil
	case p == model.PullNever, local.GetLabels()[loadedLabel] != "":
		return e.Summary(ctx, own), nil, nil
	}
	found, err = e.Registries.Lookup(ctx, ref, own.Digest)
	if found.Complete || local == nil {
		return found, nil, err
	}
	if err != nil {
		warning = fmt.Errorf("%w: the version on this node is used", err)
	}
	return e.Summary(ctx, own), warning, nil
}

// stored is an image with its records. That of its tag is the first, if it has one.
type stored struct {
	ref     model.ImageRef
	records []*images.Image
	came    time.Time // of the last pull or load
	current bool      // its tag leads to it
}

func (c *client) list(ctx context.Context) ([]*stored, error) {
	found, err := c.images.List(ctx, &images.ListImagesRequest{})
	if err != nil {
		return nil, err
	}
	all := group(found.GetImages())
	c.documents.keepOnly(all)
	return all, nil
}

// group returns the images of records that are ordered by name. Services pull by NAME:TAG@DIGEST, so several images may
// have one tag. It leads to the one that was pulled or loaded under it alone, or else to the last that came
// with a confirmed tag.
func group(records []*images.Image) (out []*stored) {
	byRef := map[model.ImageRef]*stored{}
	for _, m := range records {
		ref, err := model.ParseImage(m.GetName())
		if err != nil {
			continue // of another tool; no task can name it
		}
		ref.Digest = m.GetTarget().GetDigest()
		s := byRef[ref]
		if s == nil {
			s = &stored{ref: ref}
			byRef[ref], out = s, append(out, s)
		}
		came := m.GetCreatedAt().AsTime()
		if !strings.Contains(m.GetName(), "@") { // only the record of a tag changes its image
			came = m.GetUpdatedAt().AsTime()
		}
		s.records = append(s.records, m)
		if came.After(s.came) {
			s.came = came
		}
	}
	byTag := map[string]*stored{}
	for _, s := range out {
		other := byTag[s.ref.Short()]
		if s.hasConfirmedTag() && (other == nil || s.cameByTag() || !other.cameByTag() && s.came.After(other.came)) {
			byTag[s.ref.Short()] = s
		}
	}
	for _, s := range byTag {
		s.current = true
	}
	return out
}

// holdsTag reports whether it was the last to be loaded under its tag, or to be fetched as its recorded load.
func (s *stored) holdsTag() bool { return s.cameByTag() && fromArchive(s.records[0]) }

// cameByTag reports whether it was the last to be pulled or loaded under its tag, without a digest.
func (s *stored) cameByTag() bool { return !strings.Contains(s.records[0].GetName(), "@") }

// fromArchive reports whether the image of a record was loaded, on this node or another.
func fromArchive(record *images.Image) bool {
	return record.GetLabels()[loadedLabel] != "" || record.GetLabels()[copiedLabel] != ""
}

// describe returns an image. If its tag has moved on, it has none.
func (c *client) describe(ctx context.Context, s *stored) Image {
	im := Image{Ref: s.ref}
	if t, err := c.documentsOf(ctx, s); err == nil { // a damaged one can still be removed
		im = t.image(s.ref)
	}
	if !s.current {
		im.Ref.Tag = ""
	}
	return im
}

// Images returns the images of this node, ordered by name. An image whose tag has moved on has none.
func (e *Engine) Images(ctx context.Context) (out []Image, err error) {
	err = e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		for _, s := range all {
			out = append(out, c.describe(ctx, s))
		}
		return err
	})
	return out, err
}

// matching returns the images with a name, or else those whose digest begins with it.
func matching(all []*stored, name string) []*stored {
	ref, err := model.ParseImage(name)
	id := strings.TrimPrefix(name, "sha256:")
	var byName, byID []*stored
	for _, s := range all {
		switch same := err == nil && s.ref.Repository() == ref.Repository(); {
		case same && s.ref.Digest == ref.Digest, same && ref.Digest == "" && s.ref.Tag == ref.Tag && s.current:
			byName = append(byName, s)
		case len(id) >= 4 && strings.HasPrefix(s.ref.Digest, "sha256:"+id):
			byID = append(byID, s)
		}
	}
	if len(byName) > 0 {
		return byName
	}
	return byID
}

// oneImage is matching for a name that must stand for exactly one digest.
func oneImage(all []*stored, name string) ([]*stored, error) {
	found := matching(all, name)
	if len(found) == 0 {
		return nil, fmt.Errorf("image %q: %w: see `swarmnet image ls`", name, ErrNotFound)
	}
	digest := found[0].ref.Digest
	if slices.ContainsFunc(found, func(s *stored) bool { return s.ref.Digest != digest }) {
		return nil, fmt.Errorf("%q stands for several images: give an id from `swarmnet image ls`", name)
	}
	return found, nil
}

// Tag gives an image another name. It counts as loaded, because no registry need know that name.
func (e *Engine) Tag(ctx context.Context, name string, as model.ImageRef) error {
	return e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		if err == nil {
			all, err = oneImage(all, name)
		}
		if err != nil {
			return err
		}
		return c.leased(ctx, func(ctx context.Context) error {
			t, err := walk(ctx, rootOf(all[0].records[0]), c.read)
			if err == nil {
				_, err = c.install(ctx, as, t, map[string]string{loadedLabel: "true"})
			}
			return err
		})
	})
}

// RemoveImage removes an image by its name or the beginning of its digest. Unless force is set, no container may use it.
func (e *Engine) RemoveImage(ctx context.Context, name string, force bool) error {
	return e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		if err != nil {
			return err
		}
		found, err := oneImage(all, name)
		if err != nil {
			return err
		}
		users, err := e.users(ctx, c)
		if err != nil {
			return err
		}
		digest := found[0].ref.Digest
		stays := slices.ContainsFunc(all, func(s *stored) bool { // under another name
			return s.ref.Digest == digest && !slices.Contains(found, s)
		})
		if user := users[digest]; user != "" && !force && !stays {
			return fmt.Errorf("image %s is used by container %s: remove that first, or use --force",
				name, model.ShortID(user))
		}
		for _, s := range found {
			if err := c.remove(ctx, s, all); err != nil {
				return err
			}
		}
		return nil
	})
}

// Untag removes a tag. Its image stays, under its digest.
func (e *Engine) Untag(ctx context.Context, name string) error {
	return e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		if err != nil {
			return err
		}
		found, err := oneImage(all, name)
		if err != nil {
			return err
		}
		for _, s := range found {
			if !s.current {
				continue
			}
			if err := c.nameByDigest(ctx, *s); err != nil {
				return err
			}
			if err := c.remove(ctx, s, all); err != nil {
				return err
			}
		}
		return nil
	})
}

// nameByDigest gives an image a record without a tag.
func (c *client) nameByDigest(ctx context.Context, s stored) error {
	s.ref.Tag = ""
	record := &images.Image{Name: s.ref.Full(), Target: s.records[0].GetTarget(), Labels: s.records[0].GetLabels()}
	if s.byHand() {
		record.Labels = map[string]string{keptLabel: "true"}
	}
	_, err := c.images.Create(ctx, &images.CreateImageRequest{Image: record})
	return unless(codes.AlreadyExists, err)
}

// remove deletes the records of one of all images. Earlier images lose its tag first, or that would return to them.
func (c *client) remove(ctx context.Context, s *stored, all []*stored) error {
	defer c.documents.forget(s.ref.Digest)
	var gone []*images.Image
	for _, o := range all {
		if !s.current || o == s || o.ref.Short() != s.ref.Short() {
			continue
		}
		o.ref.Tag = ""
		if err := c.nameByDigest(ctx, *o); err != nil {
			return err
		}
		gone = append(gone, o.records...)
	}
	for _, record := range append(gone, s.records...) {
		_, err := c.images.Delete(ctx, &images.DeleteImageRequest{Name: record.GetName(), Sync: true})
		if unless(codes.NotFound, err) != nil {
			return err
		}
	}
	return nil
}
