package dockerapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/jsonstream"
	"google.golang.org/protobuf/types/known/timestamppb"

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
	if old, _, _ := before.find(req.GetImage()); old.GetDigest() == m.GetImage().GetDigest() {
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
	im, name, err := before.images.find(c.ref())
	if err != nil {
		return err
	}
	users, err := c.boxes(func(b box) bool { return before.image(b).GetDigest() == im.GetDigest() })
	if err != nil {
		return err
	}
	req := &pb.RemoveImageRequest{Ref: c.ref(), Force: c.flag("force")}
	if req.Untag, err = im.guard(req, slices.Contains(im.tags, name), users); err != nil {
		return err
	}
	if _, err := api.RemoveImage(c.ctx, req); err != nil {
		return conflict(err)
	}
	after, _ := c.images(api)
	return c.reply(http.StatusOK, im.removal(after))
}

// guard applies Docker's rules to a removal. Even by force, the image of a running container can only lose its tags.
func (im nodeImage) guard(req *pb.RemoveImageRequest, byTag bool, users []box) (untag bool, err error) {
	refuse := func(format string, args ...any) (bool, error) {
		return false, fail(http.StatusConflict, "conflict: image %s %s", req.GetRef(), fmt.Sprintf(format, args...))
	}
	byID := !byTag && beginsDigest(im.GetDigest(), req.GetRef())
	keepsAName := byTag && len(im.tags) > 1 || !byID && len(im.digests) > 1
	running := slices.IndexFunc(users, box.active)
	// An ended task never starts again, and the daemon knows whether it still has files.
	startable := slices.IndexFunc(users, func(b box) bool { return b.active() || b.Service == "" })
	switch {
	case keepsAName:
		return false, nil
	case running >= 0 && !byTag:
		return refuse("is being used by running container %s (cannot be forced): stop that first",
			model.ShortID(users[running].ID))
	case req.GetForce():
		return running >= 0, nil
	case byID && len(im.tags) > 1:
		return refuse("has several names: remove each, or force it")
	case startable >= 0:
		return refuse("is used by container %s: remove that first, or use --force",
			model.ShortID(users[startable].ID))
	}
	return false, nil
}

// removal lists what of an image is no longer among the others.
func (im nodeImage) removal(others imageSet) []image.DeleteResponse {
	out := []image.DeleteResponse{}
	left, _, gone := others.find(im.GetDigest())
	for _, name := range im.tags {
		if !slices.Contains(left.tags, name) {
			out = append(out, image.DeleteResponse{Untagged: name})
		}
	}
	if gone != nil {
		out = append(out, image.DeleteResponse{Deleted: im.GetDigest()})
	}
	return out
}

func (c *call) pruneImages(api nodeAPI) error {
	f, err := c.filters("dangling", "label", "label!", "until")
	if err != nil {
		return err
	}
	until, err := f.until(time.Now())
	dangling, err2 := f.truth("dangling", true)
	if err = cmp.Or(err, err2); err != nil {
		return err
	}
	req := &pb.PruneImagesRequest{All: !dangling}
	if len(f["until"]) > 0 {
		req.Until = timestamppb.New(until)
	}
	before, err := c.images(api)
	if err != nil {
		return err
	}
	for _, im := range before {
		if f.prunable(im.GetConfig().GetLabels()) {
			req.Digests = append(req.Digests, im.GetDigest())
		}
	}
	if len(req.GetDigests()) == 0 {
		return c.reply(http.StatusOK, image.PruneReport{})
	}
	removed, err := api.PruneImages(c.ctx, req)
	if err != nil {
		return err
	}
	after, _ := c.images(api)
	report := image.PruneReport{SpaceReclaimed: uint64(removed.GetReclaimed())}
	for _, im := range imageSetOf(removed) {
		report.ImagesDeleted = append(report.ImagesDeleted, im.removal(after)...)
	}
	return c.reply(http.StatusOK, report)
}
