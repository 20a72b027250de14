package main

import (
	"bytes"
	"io"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// image writes a container image with the program alone, in the format of `docker save`.
func (b build) image(w io.Writer) error {
	root := files{
		"usr/": nil, "usr/bin/": nil, "etc/": nil, "root/": nil, "run/": nil, "tmp/": nil, "var/": nil, "var/lib/": nil,
		"usr/bin/swarmnet": b.files[program],
		"LICENSE":          b.files["LICENSE"],
		"etc/passwd":       []byte("root:x:0:0::/root:\nnobody:x:65534:65534::/:\n"),
		"etc/group":        []byte("root:x:0:\nnogroup:x:65534:\n"),
	}
	var packed bytes.Buffer
	if err := root.tarGzip(&packed, "", b.time); err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(packed.Bytes())), nil
	})
	if err != nil {
		return err
	}
	created := v1.Time{Time: b.time}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: b.arch, Created: created, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: []string{"/usr/bin/swarmnet"}, Cmd: []string{"daemon"}, Env: []string{"PATH=/usr/bin"},
			Labels: map[string]string{
				"org.opencontainers.image.version":  b.version,
				"org.opencontainers.image.licenses": "Apache-2.0",
			},
		},
	})
	if err != nil {
		return err
	}
	image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: v1.History{Created: created}})
	if err != nil {
		return err
	}
	tag, err := name.NewTag("swarmnet:" + strings.NewReplacer("~", "-", "+", "_").Replace(b.version))
	if err != nil {
		return err
	}
	return tarball.Write(tag, image, w)
}
