package containerd

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// walkFrom walks from a root document. It may refer to itself as "root", and to the manifests "good" and "short".
func walkFrom(root string) (tree, error) {
	docs := map[string]string{
		"root":   root,
		"cross":  `{"config": {"digest": "other"}, "layers": [{"size": 8}]}`,
		"other":  `{"os": "linux", "architecture": "other", "rootfs": {"diff_ids": ["a"]}}`,
		"good":   `{"config": {"digest": "config"}, "layers": [{"size": 7}]}`,
		"short":  `{"config": {"digest": "config"}}`,
		"config": `{"os": "linux", "architecture": "` + runtime.GOARCH + `", "rootfs": {"diff_ids": ["a"]}}`,
	}
	read := func(_ context.Context, d oci.Descriptor, into any) error {
		return json.Unmarshal([]byte(docs[string(d.Digest)]), into)
	}
	return walk(context.Background(), oci.Descriptor{Digest: "root"}, read)
}

func TestIndexLeadsToThisNodesImage(t *testing.T) {
	entry := func(to, os, variant string) string {
		return fmt.Sprintf(`{"digest": %q, "platform": {"os": %q, "architecture": %q, "variant": %q}}`,
			to, os, runtime.GOARCH, variant)
	}
	for want, entries := range map[string][]string{
		"7 <nil>":      {entry("short", "unknown", ""), entry("short", "linux", "v3"), entry("good", "linux", "")},
		"8 <nil>":      {entry("cross", "linux", "")},
		"it is for":    {`{"digest": "cross"}`},
		"no variant":   {entry("good", "windows", "")},
		"0 layers":     {`{"digest": "short"}`},
		"not an image": {entry("root", "linux", "")},
	} {
		im, err := walkFrom(`{"manifests": [` + strings.Join(entries, ",") + `]}`)
		if got := fmt.Sprint(im.size(), err); !strings.Contains(got, want) {
			t.Errorf("%v: %s; want %s", entries, got, want)
		}
	}
}

func FuzzAcceptedManifestCanBeUnpacked(f *testing.F) {
	f.Add(`{"manifests": [{"digest": "good"}]}`)
	f.Fuzz(func(t *testing.T, root string) {
		im, err := walkFrom(root)
		if err == nil && (len(im.path) < 2 || len(im.layers) != len(im.config.RootFS.DiffIDs)) {
			t.Errorf("%+v", im)
		}
	})
}
