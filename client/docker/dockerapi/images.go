package dockerapi

import (
	"cmp"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// nodeImage is an image with all its names. Its id is its digest, as if Docker kept its images in containerd.
type nodeImage struct {
	*pb.Image
	tags, digests []string
}

type imageSet []nodeImage

func imageSetOf(list *pb.ImageList) (all imageSet) {
	for _, m := range list.GetImages() {
		i := slices.IndexFunc(all, func(im nodeImage) bool { return im.GetDigest() == m.GetDigest() })
		if i < 0 {
			i, all = len(all), append(all, nodeImage{m, []string{}, []string{}})
		}
		im := &all[i]
		if m.GetTag() != "" {
			im.tags = append(im.tags, m.GetRepository()+":"+m.GetTag())
		}
		if name := m.GetRepository() + "@" + m.GetDigest(); !slices.Contains(im.digests, name) {
			im.digests = append(im.digests, name)
		}
	}
	return all
}

func (c *call) images(api nodeAPI) (imageSet, error) {
	list, err := c.imageList(api, &pb.ListImagesRequest{})
	return imageSetOf(list), err
}

// imagesNamed returns a set in which find gives the same result for ref as among all images.
func (c *call) imagesNamed(api nodeAPI, ref string) (imageSet, error) {
	list, err := c.imageList(api, &pb.ListImagesRequest{Name: ref})
	return imageSetOf(list), err
}

func (c *call) imageList(api nodeAPI, req *pb.ListImagesRequest) (*pb.ImageList, error) {
	list, err := api.ListImages(c.ctx, req)
	if status.Code(err) == codes.FailedPrecondition {
		err = fail(http.StatusServiceUnavailable, "%s", ops.Message(err))
	}
	return list, err
}

func beginsDigest(digest, ref string) bool {
	id := strings.TrimPrefix(ref, "sha256:")
	return len(id) >= 4 && strings.HasPrefix(digest, "sha256:"+id)
}

// find returns an image by a name or the beginning of its id, and a name that leads to it.
func (all imageSet) find(ref string) (im nodeImage, name string, err error) {
	if parsed, err := model.ParseImage(ref); err == nil {
		name := parsed.String()
		for _, im := range all {
			if im.GetDigest() == parsed.Digest || slices.Contains(im.tags, name) {
				return im, name, nil
			}
		}
	}
	found := slices.DeleteFunc(slices.Clone(all), func(im nodeImage) bool { return !beginsDigest(im.GetDigest(), ref) })
	if len(found) != 1 {
		return im, "", fail(http.StatusNotFound, "No such image: %s", ref)
	}
	return found[0], found[0].digests[0], nil
}

// config returns the settings of the image, which may be the zero value.
func (im nodeImage) config() container.Config {
	m := im.GetConfig()
	c := container.Config{
		Env: m.GetEnv(), Entrypoint: m.GetEntrypoint(), Cmd: m.GetArgs(), User: m.GetUser(), WorkingDir: m.GetDir(),
		Labels: m.GetLabels(), StopSignal: m.GetStopSignal(), ExposedPorts: network.PortSet{},
	}
	for _, text := range im.GetExposedPorts() {
		if p, err := network.ParsePort(text); err == nil {
			c.ExposedPorts[p] = struct{}{}
		}
	}
	for _, path := range m.GetVolumes() {
		if c.Volumes == nil {
			c.Volumes = map[string]struct{}{}
		}
		c.Volumes[path] = struct{}{}
	}
	if h := m.GetHealthcheck(); h != nil {
		c.Healthcheck = &container.HealthConfig{
			Test: h.GetTest(), Retries: int(h.GetRetries()),
			Interval: h.GetInterval().AsDuration(), Timeout: h.GetTimeout().AsDuration(),
			StartPeriod: h.GetStartPeriod().AsDuration(), StartInterval: h.GetStartInterval().AsDuration(),
		}
	}
	return c
}

func (c *call) listImages(api nodeAPI) error {
	f, err := c.filters("before", "dangling", "label", "reference", "since", "until")
	if err != nil {
		return err
	}
	if name := c.query("filter"); name != "" { // of older clients
		f["reference"] = append(f["reference"], name)
	}
	all, err := c.images(api)
	until, err2 := f.until(time.Now())
	dangling, err3 := f.truth("dangling", false)
	if err = cmp.Or(err, err2, err3); err != nil {
		return err
	}
	created := map[string]time.Time{}
	for _, ref := range slices.Concat(f["before"], f["since"]) {
		im, _, err := all.find(ref)
		if err != nil {
			return err
		}
		created[ref] = im.GetCreated().AsTime()
	}
	out := []image.Summary{}
	for _, im := range all {
		at, labels := im.GetCreated().AsTime(), im.GetConfig().GetLabels()
		tags, digests := f.references(im.tags), f.references(im.digests)
		if len(tags)+len(digests) > 0 && f.labels("label", labels) && (len(f["until"]) == 0 || at.Before(until)) &&
			(len(f["dangling"]) == 0 || dangling == (len(im.tags) == 0)) &&
			f.match("before", func(ref string) bool { return at.Before(created[ref]) }) &&
			f.match("since", func(ref string) bool { return at.After(created[ref]) }) {
			out = append(out, image.Summary{
				ID: im.GetDigest(), RepoTags: tags, RepoDigests: digests, Created: at.Unix(), Labels: labels,
				Size: im.GetSize(), SharedSize: -1, Containers: -1,
			})
		}
	}
	slices.SortStableFunc(out, func(a, b image.Summary) int { return cmp.Compare(b.Created, a.Created) })
	answer := c.list()
	return answer.end(send(answer, out...))
}

// references returns the names that match a pattern of the key reference, as a whole or with their repository.
func (f filters) references(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		ref, _ := model.ParseImage(name)
		return !f.match("reference", func(pattern string) bool {
			whole, _ := path.Match(pattern, name)
			repository, _ := path.Match(pattern, ref.Repository())
			return whole || repository
		})
	})
}

func (c *call) inspectImage(api nodeAPI) error {
	if ref, ok := strings.CutSuffix(c.ref(), "/history"); ok {
		return c.imageHistory(api, ref)
	}
	ref, ok := strings.CutSuffix(c.ref(), "/json")
	if !ok {
		return c.refuseRoute()
	}
	_ = c.followTag(api, ref) // Compose compares the id with that of its containers; a create reports the failure
	list, err := api.ListImages(c.ctx, &pb.ListImagesRequest{Name: ref})
	if status.Code(err) == codes.FailedPrecondition { // `docker inspect` goes on only after 404
		return fail(http.StatusNotFound, "No such image: %s: %s", ref, ops.Message(err))
	} else if err != nil {
		return err
	}
	im, _, err := imageSetOf(list).find(ref)
	if err != nil {
		return err
	}
	m := im.GetConfig()
	out := image.InspectResponse{
		ID: im.GetDigest(), RepoTags: im.tags, RepoDigests: im.digests, Size: im.GetSize(), GraphDriver: noStorage(),
		Created: im.GetCreated().AsTime().Format(time.RFC3339Nano), Os: m.GetOs(), Architecture: m.GetArchitecture(),
		Variant: m.GetVariant(), RootFS: image.RootFS{Type: "layers", Layers: m.GetLayers()},
	}
	return c.reply(http.StatusOK, struct {
		image.InspectResponse
		Config container.Config // up to API 1.47, it has the type of a container's
		// Compose 1 reads the volumes from this field when it recreates a container.
		ContainerConfig container.Config
	}{out, im.config(), im.config()})
}

// imageHistory lists the newest step first. As for any image that Docker has pulled, only that one has an id.
func (c *call) imageHistory(api nodeAPI, ref string) error {
	list, err := api.ListImages(c.ctx, &pb.ListImagesRequest{Name: ref, History: true})
	if err != nil {
		return err
	}
	im, _, err := imageSetOf(list).find(ref)
	if err != nil {
		return err
	}
	out := []image.HistoryResponseItem{}
	for _, s := range slices.Backward(im.GetHistory()) {
		out = append(out, image.HistoryResponseItem{
			ID: "<missing>", Tags: []string{}, Created: s.GetCreated().GetSeconds(), CreatedBy: s.GetCommand(),
			Comment: s.GetComment(), Size: s.GetSize(),
		})
	}
	if len(out) > 0 {
		out[0].ID, out[0].Tags = im.GetDigest(), im.tags
	}
	return c.reply(http.StatusOK, out)
}
