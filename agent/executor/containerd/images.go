package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/images/v1"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
)

// ErrNotFound means that an image or a volume is not on this node.
var ErrNotFound = errors.New("this node does not have it")

// loadedLabel marks an image that came from an archive.
const loadedLabel = "swarmnet.loaded"

// Image is an image on this node.
type Image struct {
	Ref     swarmnet.ImageRef // with its digest
	Size    int64             // of its layers, as they were transferred
	Created time.Time
	Ports   []string // exposed ports, as PORT/PROTO
}

func (t tree) image(ref swarmnet.ImageRef) Image {
	ref.Digest = t.path[0].Digest.String()
	im := Image{Ref: ref, Size: t.size(), Ports: slices.Sorted(maps.Keys(t.config.Config.ExposedPorts))}
	if t.config.Created != nil {
		im.Created = *t.config.Created
	}
	return im
}

// about adds the name of an image to an error.
func about(ref swarmnet.ImageRef, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("image %s: %w", ref.Short(), err)
}

func rootOf(m *images.Image) oci.Descriptor {
	d := m.GetTarget()
	return oci.Descriptor{MediaType: d.GetMediaType(), Digest: digest.Digest(d.GetDigest()), Size: d.GetSize()}
}

// find returns the record of an image, or nil. If ref has a digest, the name does not matter.
func (c *client) find(ctx context.Context, ref swarmnet.ImageRef) (*images.Image, error) {
	filter := fmt.Sprintf("name==%q", ref.Full())
	if ref.Digest != "" {
		filter = fmt.Sprintf("target.digest==%q", ref.Digest)
	}
	found, err := c.images.List(ctx, &images.ListImagesRequest{Filters: []string{filter}})
	if len(found.GetImages()) == 0 {
		return nil, err
	}
	return found.GetImages()[0], nil
}

// install unpacks an image and then names it. A second name with the digest keeps it when its tag moves on, because a
// service may still need it.
func (c *client) install(ctx context.Context, ref swarmnet.ImageRef, t tree, labels map[string]string) (Image, error) {
	if err := c.unpack(ctx, t); err != nil {
		return Image{}, err
	}
	im := t.image(ref)
	names := []string{im.Ref.Full()}
	if ref.Digest == "" {
		names = append(names, ref.Full())
	}
	for _, name := range names {
		record := &images.Image{Name: name, Target: toAPI(t.path[0]), Labels: labels}
		_, err := c.images.Create(ctx, &images.CreateImageRequest{Image: record})
		if status.Code(err) == codes.AlreadyExists {
			_, err = c.images.Update(ctx, &images.UpdateImageRequest{Image: record})
		}
		if err != nil {
			return im, err
		}
	}
	return im, nil
}

// Resolve returns the digest for the tag of a service's image. It asks the registry, unless the policy forbids that or
// the image was loaded from an archive. If the registry fails, the node's copy counts, and warning tells why.
func (e *Engine) Resolve(ctx context.Context, ref swarmnet.ImageRef, p swarmnet.PullPolicy,
) (digest, warning string, err error) {
	var local *images.Image
	if p != swarmnet.PullAlways {
		_ = e.do(ctx, func(c *client) (err error) { // a manager needs no containerd
			local, err = c.find(ctx, ref)
			return err
		})
	}
	switch {
	case p == swarmnet.PullNever && local == nil:
		return "", about(ref, ErrNotFound).Error() + ": each node uses its own image of that name", nil
	case p == swarmnet.PullNever, local.GetLabels()[loadedLabel] != "":
		return local.GetTarget().GetDigest(), "", nil
	}
	digest, err = e.Registries.Resolve(ctx, ref)
	if err != nil && local != nil {
		return local.GetTarget().GetDigest(), err.Error() + ": the version on this node is used", nil
	}
	return digest, "", err
}

// stored is an image with the names of its records.
type stored struct {
	ref     swarmnet.ImageRef
	root    oci.Descriptor
	records []string
	current bool // its tag leads to it
}

func (c *client) list(ctx context.Context) ([]*stored, error) {
	found, err := c.images.List(ctx, &images.ListImagesRequest{})
	var out []*stored
	byRef := map[swarmnet.ImageRef]*stored{}
	for _, m := range found.GetImages() {
		ref, err := swarmnet.ParseImage(m.GetName())
		if err != nil {
			continue // of another tool; no task can name it
		}
		current := ref.Digest == ""
		ref.Digest = m.GetTarget().GetDigest()
		s := byRef[ref]
		if s == nil {
			s = &stored{ref: ref, root: rootOf(m)}
			byRef[ref], out = s, append(out, s)
		}
		s.records, s.current = append(s.records, m.GetName()), s.current || current
	}
	return out, err
}

// Images returns the images of this node, ordered by name. An image whose tag has moved on has none.
func (e *Engine) Images(ctx context.Context) (out []Image, err error) {
	err = e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		for _, s := range all {
			im := Image{Ref: s.ref}
			if t, err := walk(ctx, s.root, c.read); err == nil { // a damaged one is listed, so that it can be removed
				im = t.image(s.ref)
			}
			if s.replaced(all) {
				im.Ref.Tag = ""
			}
			out = append(out, im)
		}
		return err
	})
	return out, err
}

// replaced reports whether the tag leads to another image.
func (s *stored) replaced(all []*stored) bool {
	return !s.current && slices.ContainsFunc(all, func(o *stored) bool {
		return o.current && o.ref.Short() == s.ref.Short()
	})
}

// matching returns the images with a name, or else those whose digest begins with it.
func matching(all []*stored, name string) []*stored {
	ref, err := swarmnet.ParseImage(name)
	id := strings.TrimPrefix(name, "sha256:")
	var byName, byID []*stored
	for _, s := range all {
		switch same := err == nil && s.ref.Repository() == ref.Repository(); {
		case same && s.ref.Digest == ref.Digest, same && ref.Digest == "" && s.ref.Tag == ref.Tag && !s.replaced(all):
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

// RemoveImage removes an image by its name or the beginning of its digest. Unless force is set, no container may use it.
func (e *Engine) RemoveImage(ctx context.Context, name string, force bool) error {
	return e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		if err != nil {
			return err
		}
		found := matching(all, name)
		if len(found) == 0 {
			return fmt.Errorf("image %q: %w: see `swarmnet image ls`", name, ErrNotFound)
		}
		digest, user := found[0].ref.Digest, ""
		if slices.ContainsFunc(found, func(s *stored) bool { return s.ref.Digest != digest }) {
			return fmt.Errorf("%q stands for several images: give an id from `swarmnet image ls`", name)
		}
		err = e.eachContainer(ctx, c, func(m *containers.Container) {
			if strings.HasSuffix(m.GetImage(), digest) {
				user = m.GetID()
			}
		})
		if err != nil {
			return err
		}
		if user != "" && !force {
			return fmt.Errorf("image %s is used by sandbox %s: remove that first, or use --force",
				name, swarmnet.ShortID(user))
		}
		for _, s := range found {
			for _, record := range s.records {
				_, err := c.images.Delete(ctx, &images.DeleteImageRequest{Name: record, Sync: true})
				if unless(codes.NotFound, err) != nil {
					return err
				}
			}
		}
		return nil
	})
}
