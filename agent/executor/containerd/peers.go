package containerd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/containerd/api/services/content/v1"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
)

// copiedLabel has the time at which another node has loaded an image.
const copiedLabel = "swarmnet.loaded-at"

// Copy is an image on some node.
type Copy struct {
	Root      oci.Descriptor
	Size      int64
	Platforms []string
	Volumes   []string // the paths of its VOLUME instructions
	// Loaded is zero for an image from a registry. LoadedHere means that it was the last to be loaded under its tag on
	// its node.
	Loaded     time.Time
	LoadedHere bool
	OfManager  bool                // it was loaded into a manager
	Open       registry.BlobSource // nil on this node

	unconfirmed bool // see unconfirmedLabel
}

func (c Copy) labels() map[string]string {
	labels := map[string]string{}
	if !c.Loaded.IsZero() {
		labels[copiedLabel] = c.Loaded.Format(time.RFC3339Nano)
	}
	if c.unconfirmed {
		labels[unconfirmedLabel] = "true"
	}
	return labels
}

// loaded returns the time of the last load on any node, or zero.
func (s *stored) loaded() (last time.Time) {
	for _, m := range s.records {
		at, _ := time.Parse(time.RFC3339Nano, m.GetLabels()[copiedLabel])
		if m.GetLabels()[loadedLabel] != "" {
			at = m.GetUpdatedAt().AsTime()
		}
		if at.After(last) {
			last = at
		}
	}
	return last
}

func (s *stored) loadedHere() bool {
	return s.holdsTag() && s.records[0].GetLabels()[loadedLabel] != ""
}

// versions visits the intact images with a digest or, if a name has none, with its tag.
func (c *client) versions(ctx context.Context, refs []model.ImageRef, visit func(int, *stored, tree)) error {
	all, err := c.list(ctx)
	for i, ref := range refs {
		for _, s := range all {
			if s.ref.Digest == ref.Digest || ref.Digest == "" && s.ref.Short() == ref.Short() {
				if t, err := walk(ctx, rootOf(s.records[0]), c.read); err == nil {
					visit(i, s, t)
				}
			}
		}
	}
	return err
}

// Copies returns this node's versions of each of some images.
func (e *Engine) Copies(ctx context.Context, refs []model.ImageRef) ([][]Copy, error) {
	out := make([][]Copy, len(refs))
	return out, e.do(ctx, func(c *client) error {
		return c.versions(ctx, refs, func(i int, s *stored, t tree) {
			if s.current || refs[i].Digest != "" || !s.loaded().IsZero() && s.hasConfirmedTag() {
				loadedHere := s.loadedHere() && s.ref.Short() == refs[i].Short() // a digest finds it under any name
				out[i] = append(out[i], Copy{
					Root: t.path[0], Size: t.size(), Platforms: c.platforms(ctx, s),
					Loaded: s.loaded(), LoadedHere: loadedHere, Volumes: imagearchive.VolumePaths(t.config.Config),
				})
			}
		})
	})
}

// ReadBlob writes a blob from an offset on, if it is a part of an image.
func (e *Engine) ReadBlob(ctx context.Context, ref model.ImageRef, digest string, offset int64, w io.Writer) error {
	return e.do(ctx, func(c *client) error {
		var parts []oci.Descriptor
		err := c.versions(ctx, []model.ImageRef{ref}, func(_ int, _ *stored, t tree) {
			parts = slices.Concat(parts, t.path, t.layers)
		})
		if !slices.ContainsFunc(parts, func(d oci.Descriptor) bool { return d.Digest.String() == digest }) {
			return cmp.Or(err, fmt.Errorf("its part %.100q: %w", digest, ErrNotFound))
		}
		stream, err := c.content.Read(ctx, &content.ReadContentRequest{Digest: digest, Offset: offset})
		if err == nil {
			_, err = io.Copy(w, chunks.Reader(stream.Recv))
		}
		return plain(err)
	})
}

// ensureWithPeers is ensure for a task. A loaded image with a digest comes from other nodes. For other digests, they
// stand in after any error of the registry. For a tag they offer only loads, because nothing verifies their word.
func (e *Engine) ensureWithPeers(ctx context.Context, c *client, ref model.ImageRef, p model.PullPolicy,
	began time.Time, tell Progress) error {
	var copies []Copy
	record, err := c.find(ctx, ref)
	if err == nil && e.Peers != nil && (ref.Digest != "" || p != model.PullAlways) &&
		(record == nil || ref.Digest == "" && record.GetLabels()[copiedLabel] != "") {
		copies = e.Peers(ctx, ref)
		if record != nil && copies != nil { // the tag may have been loaded again
			_ = e.copyFrom(ctx, c, ref, copies, tell)
		}
	}
	loaded := copies != nil && !copies[0].Loaded.IsZero()
	var peerErr error
	if loaded && ref.Digest != "" {
		if peerErr = e.copyFrom(ctx, c, ref, copies, tell); peerErr == nil {
			return nil
		}
	}
	_, err = e.ensure(ctx, c, ref, p, began, tell)
	pinnedPull := ref.Digest != "" && p != model.PullNever
	peersMayServe := copies != nil && (loaded || pinnedPull)
	if err == nil || !peersMayServe {
		return err
	}
	if ref.Digest == "" && !copies[0].OfManager && (imagetags.Registry{Err: err}).Hides(ref) {
		return err
	}
	if peerErr == nil {
		peerErr = e.copyFrom(ctx, c, ref, copies, tell)
	}
	if loaded || peerErr == nil {
		return peerErr
	}
	return err
}

// copyFrom fetches the version of the first copy from any node that has it. containerd verifies each blob.
func (e *Engine) copyFrom(ctx context.Context, c *client, ref model.ImageRef, copies []Copy, tell Progress) error {
	byTag := ref.Digest == "" // then the copies are loads under that tag
	ref.Digest = cmp.Or(ref.Digest, copies[0].Root.Digest.String())
	unlock, err := e.lock(ctx, ref.Full())
	if err != nil {
		return err
	}
	defer unlock()
	record, err := c.find(ctx, ref)
	lacksTag := byTag && record.GetLabels()[unconfirmedLabel] != ""
	if record != nil && !lacksTag || err != nil {
		return err
	}
	confirmed := byTag || e.loadConfirmsTag(ctx, ref, copies)
	return c.leasedAs(ctx, "copy-"+model.DeriveID(ref.Full()), func(ctx context.Context) error {
		err := ErrNotFound
		for _, from := range copies {
			if err != nil && from.Root.Digest.String() == ref.Digest {
				from.unconfirmed = !confirmed
				_, err = e.download(ctx, c, ref, from, tell)
			}
		}
		return err
	})
}

// CopyFrom fetches an image from another node. It stays as long as one that a task has pulled.
func (e *Engine) CopyFrom(ctx context.Context, ref model.ImageRef, from Copy) error {
	return e.do(ctx, func(c *client) error { return e.copyFrom(ctx, c, ref, []Copy{from}, func(_, _ int64) {}) })
}
