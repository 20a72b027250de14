package dockerapi

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/moby/moby/api/types/jsonstream"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// loadImages takes a body of any size, because it holds only a small part of it in memory.
func (c *call) loadImages(api nodeAPI) (err error) {
	var list *pb.ImageList
	if c.options.RelayedTo != "" {
		list, err = c.loadAndRecord()
	} else {
		list, err = c.loadOnNode(api)
	}
	if err != nil {
		return err
	}
	if c.options.RefuseUnusedImages && len(list.GetWarnings()) > 0 {
		return unusedImages(list.GetWarnings()...)
	}
	out := json.NewEncoder(c.stream("application/json"))
	for _, line := range list.GetWarnings() {
		err = out.Encode(jsonstream.Message{Stream: "WARNING: " + line + "\n"})
	}
	for _, im := range ops.ImageSetOf(list.GetImages()) {
		if len(im.Tags) == 0 {
			err = out.Encode(jsonstream.Message{Stream: "Loaded image ID: " + im.GetDigest() + "\n"})
		}
		for _, name := range im.Tags {
			err = out.Encode(jsonstream.Message{Stream: "Loaded image: " + name + "\n"})
		}
	}
	return err
}

// loadOnNode leaves the archive to the node, which records its tags only if it is a manager.
func (c *call) loadOnNode(api nodeAPI) (*pb.ImageList, error) {
	load, err := api.LoadImages(c.ctx)
	if err != nil {
		return nil, err
	}
	for part, more := make([]byte, 256<<10), true; more; {
		n, err := c.req.Body.Read(part)
		if err != nil && err != io.EOF {
			return nil, invalid("cannot read the request: %v", err)
		}
		more = load.Send(&pb.LoadImagesRequest{Data: bytes.Clone(part[:n])}) == nil && err == nil
	}
	return load.CloseAndRecv()
}

// loadAndRecord loads the archive as `swarmnet --node NODE load` does.
func (c *call) loadAndRecord() (*pb.ImageList, error) {
	list := &pb.ImageList{}
	unused := func(line string) { list.Warnings = append(list.Warnings, line) }
	loaded, err := c.ops.LoadImages(c.ctx, c.req.Body, ops.LoadOptions{NodeChosen: true, Unused: unused})
	for _, im := range loaded {
		ref := im.Ref
		list.Images = append(list.Images, &pb.Image{Repository: ref.Repository(), Tag: ref.Tag, Digest: ref.Digest})
	}
	return list, err
}

// unusedImages is the error for images whose tags mean others in the cluster.
func unusedImages(warnings ...string) error {
	return fail(http.StatusConflict, "%s", strings.Join(warnings, "; "))
}
