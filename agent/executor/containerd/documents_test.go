package containerd

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/content/v1"
	"github.com/containerd/containerd/api/services/images/v1"
	"github.com/containerd/containerd/api/services/version/v1"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// fakeStore is a containerd with some images, and a container of the first. It counts the requests.
type fakeStore struct {
	mu           sync.Mutex
	records      []*images.Image
	blobs        map[string][]byte
	runs         string
	lists, reads int
}

func (f *fakeStore) change(edit func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	edit()
}

func (f *fakeStore) blob(mediaType string, document any) oci.Descriptor {
	data := asJSON("", document).GetValue()
	d := oci.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
	f.blobs[d.Digest.String()] = data
	return d
}

// add stores an image under some tags. Its user has the name of the first.
func (f *fakeStore) add(tags ...string) {
	layer := f.blob(oci.MediaTypeImageLayer, "")
	config := f.blob(oci.MediaTypeImageConfig, oci.Image{
		Platform: oci.Platform{OS: "linux", Architecture: runtime.GOARCH}, Config: oci.ImageConfig{User: tags[0]},
		RootFS: oci.RootFS{Type: "layers", DiffIDs: []digest.Digest{layer.Digest}},
	})
	root := f.blob(oci.MediaTypeImageManifest, oci.Manifest{Config: config, Layers: []oci.Descriptor{layer}})
	for _, tag := range tags {
		f.records = append(f.records, &images.Image{Name: "docker.io/library/app:" + tag, Target: toAPI(root)})
	}
	f.runs = "app@" + f.records[0].GetTarget().GetDigest()
}

func (f *fakeStore) serve(_ any, s grpc.ServerStream) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch method, _ := grpc.MethodFromServerStream(s); method {
	case "/containerd.services.version.v1.Version/Version":
		return s.SendMsg(&version.VersionResponse{})
	case "/containerd.services.images.v1.Images/List":
		f.lists++
		return s.SendMsg(&images.ListImagesResponse{Images: f.records})
	case "/containerd.services.containers.v1.Containers/Get":
		return s.SendMsg(&containers.GetContainerResponse{Container: &containers.Container{Image: f.runs}})
	case "/containerd.services.content.v1.Content/Read":
		f.reads++
		var req content.ReadContentRequest
		if s.RecvMsg(&req) == nil && f.blobs[req.GetDigest()] != nil {
			return s.SendMsg(&content.ReadContentResponse{Data: f.blobs[req.GetDigest()]})
		}
	}
	return status.Error(codes.NotFound, "not found")
}

func (f *fakeStore) engine(t *testing.T) *Engine {
	l, err := net.Listen("unix", t.TempDir()+"/s")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(f.serve))
	go server.Serve(l)
	t.Cleanup(server.Stop)
	e := New(Config{Socket: l.Addr().String()})
	t.Cleanup(e.Close)
	return e
}

func TestDocumentsAreReadOnce(t *testing.T) {
	f := &fakeStore{blobs: map[string][]byte{}}
	f.add("a")
	f.add("b", "latest")
	f.add("c")
	e, records, blobs := f.engine(t), f.records, f.blobs
	type question func(context.Context) ([]Image, error)
	named := func(name string) question {
		return func(ctx context.Context) ([]Image, error) { return e.ImagesNamed(ctx, name) }
	}
	ofContainer := func(ctx context.Context) ([]Image, error) {
		im, _, err := e.ImageOf(ctx, "t")
		return []Image{im}, err
	}
	expect := func(ask question, lists, reads int, want ...string) {
		t.Helper()
		found, err := ask(t.Context())
		var got []string
		for _, im := range found {
			got = append(got, fmt.Sprint(im.Ref.Tag, "=", im.Config.Config.User))
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if err != nil || !slices.Equal(got, want) || f.lists != lists || f.reads != reads {
			t.Errorf("%v, %v by %d lists and %d reads; want %v by %d and %d",
				got, err, f.lists, f.reads, want, lists, reads)
		}
		f.lists, f.reads = 0, 0
	}
	expect(ofContainer, 1, 2, "=a")
	expect(ofContainer, 0, 0, "=a")
	expect(named("app"), 1, 2, "b=b", "latest=b")
	expect(named(records[0].GetTarget().GetDigest()[:20]), 1, 0, "a=a")
	expect(named("other@"+records[0].GetTarget().GetDigest()), 1, 0, "a=a")
	expect(named("other"), 1, 0)

	t.Log("a failure is not kept")
	f.change(func() { f.blobs = nil })
	expect(named("app:c"), 1, 1, "c=")
	f.change(func() { f.blobs = blobs })
	expect(e.Images, 1, 2, "a=a", "b=b", "latest=b", "c=c")

	t.Log("a removed image is forgotten")
	f.change(func() { f.records = records[1:] })
	expect(e.Images, 1, 0, "b=b", "latest=b", "c=c")
	expect(ofContainer, 1, 0, "=")
}
