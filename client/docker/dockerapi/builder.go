package dockerapi

import (
	"archive/tar"
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/buildx"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// configureBuilder lets the builds in buildx's container use that container's resolver, unless it has a configuration.
// BuildKit drops loopback addresses from resolv.conf, and would send private names to a public DNS server.
func (c *call) configureBuilder(api nodeAPI, b box) error {
	const (
		path   = "etc/buildkit/buildkitd.toml"
		config = "[dns]\nnameservers = [\"127.0.0.11\"]\n"
	)
	if !strings.HasPrefix(b.Spec.Name, buildx.Prefix) || b.Active() || b.Spec.Mode == model.ModeHost {
		return nil
	}
	_, err := api.StatFile(c.ctx, &pb.FileRef{Ref: string(b.ID), Path: "/" + path})
	if !ops.IsNotFound(err) {
		return err
	}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	header := &tar.Header{Name: path, Mode: 0o644, Size: int64(len(config)), ModTime: time.Now()}
	if err := w.WriteHeader(header); err != nil {
		return err
	}
	if _, err := w.Write([]byte(config)); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	root := &pb.WriteFilesRequest{Dir: &pb.FileRef{Ref: string(b.ID), Path: "/"}}
	if err := ops.WriteFiles(c.ctx, api, root, &archive); err != nil {
		return fmt.Errorf("cannot set the builder's DNS server: %w", err)
	}
	return nil
}
