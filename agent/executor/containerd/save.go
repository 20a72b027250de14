package containerd

import (
	"archive/tar"
	"context"
	"encoding/json"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/containerd/containerd/api/services/content/v1"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
)

// nameAnnotation has the full name of an image in the index of an archive.
const nameAnnotation = "io.containerd.image.name"

// dockerEntry is an image in the file manifest.json of an archive.
type dockerEntry struct {
	Config           string
	RepoTags, Layers []string
}

// saved is the content of an archive.
type saved struct {
	index   oci.Index
	entries []dockerEntry
	blobs   map[string]oci.Descriptor // by path
}

// Save writes images as an OCI layout with Docker's manifest.json. They keep their digests, but have only the layers
// for this node's platform. If a name is unknown, nothing is written.
func (e *Engine) Save(ctx context.Context, names []string, w io.Writer) error {
	return e.do(ctx, func(c *client) error {
		all, err := c.list(ctx)
		if err != nil {
			return err
		}
		out := saved{blobs: map[string]oci.Descriptor{}}
		out.index.SchemaVersion, out.index.MediaType = 2, oci.MediaTypeImageIndex
		for _, name := range names {
			found, err := toSave(all, name)
			if err != nil {
				return err
			}
			for _, s := range found {
				t, err := walk(ctx, rootOf(s.records[0]), c.read)
				if err != nil {
					return registry.About(s.ref, plain(err))
				}
				out.add(s, t)
			}
		}
		return out.write(ctx, c, tar.NewWriter(w))
	})
}

// toSave is oneImage, but a repository without a tag stands for all its tags.
func toSave(all []*stored, name string) (tags []*stored, _ error) {
	ref, err := model.ParseImage(name + ":any")
	for _, s := range all {
		if err == nil && s.current && s.ref.Repository() == ref.Repository() {
			tags = append(tags, s)
		}
	}
	if len(tags) > 0 {
		return tags, nil
	}
	return oneImage(all, name)
}

func (a *saved) add(s *stored, t tree) {
	var files []string
	for _, d := range slices.Concat(t.path, t.layers) {
		file := path.Join(oci.ImageBlobsDir, strings.Replace(d.Digest.String(), ":", "/", 1))
		files, a.blobs[file] = append(files, file), d
	}
	entry := dockerEntry{Config: files[len(t.path)-1], Layers: files[len(t.path):]}
	root, ref := t.path[0], s.ref
	root.Annotations = map[string]string{}
	if s.current {
		ref.Digest = ""
		entry.RepoTags, root.Annotations[oci.AnnotationRefName] = []string{ref.String()}, ref.Tag
	} else {
		ref.Tag = ""
	}
	root.Annotations[nameAnnotation] = ref.Full()
	a.entries, a.index.Manifests = append(a.entries, entry), append(a.index.Manifests, root)
}

func (a *saved) write(ctx context.Context, c *client, w *tar.Writer) error {
	for _, file := range slices.Sorted(maps.Keys(a.blobs)) {
		if err := w.WriteHeader(&tar.Header{Name: file, Mode: 0o444, Size: a.blobs[file].Size}); err != nil {
			return err
		}
		stream, err := c.content.Read(ctx, &content.ReadContentRequest{Digest: a.blobs[file].Digest.String()})
		if err == nil {
			_, err = io.Copy(w, chunks.Reader(stream.Recv))
		}
		if err != nil {
			return err
		}
	}
	documents := map[string]any{
		oci.ImageLayoutFile: oci.ImageLayout{Version: oci.ImageLayoutVersion},
		oci.ImageIndexFile:  a.index, "manifest.json": a.entries,
	}
	for _, file := range slices.Sorted(maps.Keys(documents)) {
		text, _ := json.Marshal(documents[file]) // texts and numbers cannot fail
		// Close returns the errors of these calls.
		_ = w.WriteHeader(&tar.Header{Name: file, Mode: 0o444, Size: int64(len(text))})
		_, _ = w.Write(text)
	}
	return w.Close()
}
