package dockerapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/jsonstream"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// progress writes the messages of a pull or a load.
type progress struct{ *json.Encoder }

func (p progress) fail(err error) error {
	text := ops.Message(err)
	return p.Encode(map[string]any{"error": text, "errorDetail": jsonstream.Error{Message: text}})
}

func (c *call) pullImage(api nodeAPI) error {
	name := c.query("fromImage")
	if c.query("fromSrc") != "" {
		return c.refuseRoute()
	}
	if version := c.query("tag"); version != "" { // it replaces the version in the name
		if ref, err := model.ParseImage(name); err == nil {
			name = ref.Repository()
		}
		if strings.Contains(version, ":") {
			name += "@" + version
		} else {
			name += ":" + version
		}
	}
	req, err := c.imageRequest(name, model.PullAlways)
	if err = cmp.Or(err, c.checkPlatform()); err != nil {
		return err
	}
	before, _ := c.imagesNamed(api, req.GetImage()) // the pull tells if containerd is away
	pull, err := api.PullImage(c.ctx, req)
	if err != nil {
		return err
	}
	m, err := pull.Recv()
	if err != nil {
		return registryFailure(err, http.StatusNotFound)
	}
	out := progress{json.NewEncoder(c.stream("application/json"))}
	for m.GetImage() == nil {
		_ = out.Encode(jsonstream.Message{ // Recv fails if the client has gone
			ID: req.GetImage(), Status: "Downloading",
			Progress: &jsonstream.Progress{Current: m.GetDone(), Total: m.GetTotal()},
		})
		if m, err = pull.Recv(); err != nil {
			return out.fail(err)
		}
	}
	result := "Status: Downloaded newer image for "
	if old, _, _ := before.Find(req.GetImage()); old.GetDigest() == m.GetImage().GetDigest() {
		result = "Status: Image is up to date for "
	}
	_ = out.Encode(jsonstream.Message{Status: "Digest: " + m.GetImage().GetDigest()})
	return out.Encode(jsonstream.Message{Status: result + req.GetImage()})
}

// getImage tells the routes below an image apart, because a pattern cannot continue after a name with slashes.
func (c *call) getImage(api nodeAPI) error {
	names := c.req.URL.Query()["names"]
	if name, ok := strings.CutSuffix(c.ref(), "/get"); ok {
		names = []string{name}
	} else if c.ref() != "get" {
		return c.inspectImage(api)
	}
	return c.replyTar(api.SaveImages(c.ctx, &pb.SaveImagesRequest{Refs: names}))
}

func (c *call) tagImage(nodeAPI) error {
	ref, ok := strings.CutSuffix(c.ref(), "/tag")
	if !ok {
		return c.refuseRoute()
	}
	name := strings.TrimSuffix(c.query("repo")+":"+c.query("tag"), ":")
	unused, err := c.ops.TagImage(c.ctx, ref, name, c.options.RelayedTo)
	switch {
	case ops.IsNotFound(err):
		return fail(http.StatusNotFound, "No such image: %s", ref)
	case err != nil:
		return err
	case c.options.RefuseUnusedImages && unused != "":
		return unusedImages(unused)
	}
	return c.reply(http.StatusCreated, nil)
}

func (c *call) removeImage(api nodeAPI) error {
	var before boxView
	before.readImages(c, api)
	if before.imagesErr != nil {
		return before.imagesErr
	}
	im, name, err := before.images.Find(c.ref())
	if err != nil {
		return err
	}
	users, err := c.boxes(func(b box) bool { return before.image(b).GetDigest() == im.GetDigest() })
	if err != nil {
		return err
	}
	req := &pb.RemoveImageRequest{Ref: c.ref(), Force: c.flag("force")}
	if req.Untag, err = guardImage(im, req, slices.Contains(im.Tags, name), users); err != nil {
		return err
	}
	if _, err := api.RemoveImage(c.ctx, req); err != nil {
		return conflict(err)
	}
	after, _ := c.images(api)
	return c.reply(http.StatusOK, removalOf(im, after))
}

// guardImage applies Docker's rules to a removal. Even by force, the image of a running container can only lose its tags.
func guardImage(im ops.NodeImage, req *pb.RemoveImageRequest, byTag bool, users []box) (untag bool, err error) {
	refuse := func(format string, args ...any) (bool, error) {
		return false, fail(http.StatusConflict, "conflict: image %s %s", req.GetRef(), fmt.Sprintf(format, args...))
	}
	byID := !byTag && ops.BeginsDigest(im.GetDigest(), req.GetRef())
	keepsAName := byTag && len(im.Tags) > 1 || !byID && len(im.Digests) > 1
	running := slices.IndexFunc(users, box.Active)
	// An ended task never starts again, and the daemon knows whether it still has files.
	startable := slices.IndexFunc(users, func(b box) bool { return b.Active() || b.Service == "" })
	switch {
	case keepsAName:
		return false, nil
	case running >= 0 && !byTag:
		return refuse("is being used by running container %s (cannot be forced): stop that first",
			model.ShortID(users[running].ID))
	case req.GetForce():
		return running >= 0, nil
	case byID && len(im.Tags) > 1:
		return refuse("has several names: remove each, or force it")
	case startable >= 0:
		return refuse("is used by container %s: remove that first, or use --force",
			model.ShortID(users[startable].ID))
	}
	return false, nil
}

// removalOf lists what of an image is no longer among the others.
func removalOf(im ops.NodeImage, others ops.ImageSet) []image.DeleteResponse {
	out := []image.DeleteResponse{}
	left, _, gone := others.Find(im.GetDigest())
	for _, name := range im.Tags {
		if !slices.Contains(left.Tags, name) {
			out = append(out, image.DeleteResponse{Untagged: name})
		}
	}
	if gone != nil {
		out = append(out, image.DeleteResponse{Deleted: im.GetDigest()})
	}
	return out
}

func (c *call) pruneImages(api nodeAPI) error {
	var p ops.Prune
	if err := c.readPruneFilters(&p, ops.PruneOfImages); err != nil {
		return err
	}
	removed, err := ops.PruneImages(c.ctx, api, p)
	if err != nil {
		return withoutContainerd(err)
	}
	after, _ := c.images(api)
	report := image.PruneReport{SpaceReclaimed: uint64(removed.GetReclaimed())}
	for _, im := range ops.ImageSetOf(removed.GetImages()) {
		report.ImagesDeleted = append(report.ImagesDeleted, removalOf(im, after)...)
	}
	return c.reply(http.StatusOK, report)
}
