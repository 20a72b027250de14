package dockerapi

import (
	"net/http"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/volume"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// diskUsage is the answer to `docker system df` in the versions of the API that are served.
type diskUsage struct {
	LayersSize int64
	Images     []image.Summary
	Containers []container.Summary
	Volumes    []volume.Volume
	BuildCache []struct{}
}

func (c *call) diskUsage(api nodeAPI) error {
	parts := map[string]func(nodeAPI, *diskUsage) error{
		"container": c.containerUsage, "image": c.imageUsage, "volume": c.volumeUsage,
		"build-cache": func(nodeAPI, *diskUsage) error { return nil },
	}
	wanted := c.req.URL.Query()["type"]
	for _, name := range wanted {
		if parts[name] == nil {
			return invalid("unknown object type: %s", name)
		}
	}
	out := diskUsage{0, []image.Summary{}, []container.Summary{}, []volume.Volume{}, []struct{}{}}
	for name, add := range parts {
		if len(wanted) == 0 || slices.Contains(wanted, name) {
			if err := add(api, &out); err != nil {
				return err
			}
		}
	}
	return c.reply(http.StatusOK, out)
}

func (c *call) containerUsage(api nodeAPI, out *diskUsage) error {
	written, err := api.ContainerSizes(c.ctx, &pb.ContainerSizesRequest{})
	if err != nil {
		return err
	}
	return c.boxPages(func(page []box) error {
		v, err := c.viewOf(api, page...)
		for _, b := range page {
			s := v.summary(b, time.Now())
			s.SizeRw = written.GetSizes()[string(b.ID)]
			s.SizeRootFs = s.SizeRw + v.image(b).GetSize()
			out.Containers = append(out.Containers, s)
		}
		return err
	})
}

func (c *call) imageUsage(api nodeAPI, out *diskUsage) error {
	var v boxView
	v.readImages(c, api)
	if v.imagesErr != nil {
		return v.imagesErr
	}
	users := map[string]int64{}
	err := c.eachBox(func(b box) { users[v.image(b).GetDigest()]++ })
	for _, im := range v.images.ImageSet {
		out.LayersSize += im.GetSize()
		out.Images = append(out.Images, image.Summary{
			ID: im.GetDigest(), RepoTags: im.Tags, RepoDigests: im.Digests, Created: im.GetCreated().GetSeconds(),
			Labels: im.GetConfig().GetLabels(), Size: im.GetSize(), Containers: users[im.GetDigest()],
		})
	}
	return err
}

func (c *call) volumeUsage(api nodeAPI, out *diskUsage) error {
	list, err := api.ListVolumes(c.ctx, &pb.ListVolumesRequest{Sizes: true})
	for _, m := range list.GetVolumes() {
		v := volumeTo(m)
		v.UsageData = &volume.UsageData{RefCount: int64(len(m.GetUsers())), Size: int64(m.GetSize().GetBytes())}
		out.Volumes = append(out.Volumes, v)
	}
	return err
}
