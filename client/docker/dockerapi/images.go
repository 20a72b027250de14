package dockerapi

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (c *call) images(api nodeAPI) (ops.ImageSet, error) {
	list, err := c.imageList(api, &pb.ListImagesRequest{})
	return ops.ImageSetOf(list.GetImages()), err
}

// imagesNamed returns a set in which find gives the same result for ref as among all images.
func (c *call) imagesNamed(api nodeAPI, ref string) (ops.ImageSet, error) {
	list, err := c.imageList(api, &pb.ListImagesRequest{Name: ref})
	return ops.ImageSetOf(list.GetImages()), err
}

func (c *call) imageList(api nodeAPI, req *pb.ListImagesRequest) (*pb.ImageList, error) {
	list, err := api.ListImages(c.ctx, req)
	return list, withoutContainerd(err)
}

// withoutContainerd gives Docker's status to the refusal of a node that has no containerd.
func withoutContainerd(err error) error {
	if status.Code(err) == codes.FailedPrecondition {
		return fail(http.StatusServiceUnavailable, "%s", ops.Message(err))
	}
	return err
}

// imageConfig returns the settings of an image, which may be the zero value.
func imageConfig(im ops.NodeImage) container.Config {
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
	args, err := c.filters()
	if err != nil {
		return err
	}
	if name := c.query("filter"); name != "" { // of older clients
		args.Add("reference", name)
	}
	list, err := c.imageList(api, &pb.ListImagesRequest{})
	if err != nil {
		return err
	}
	all := ops.ImageSetOf(list.GetImages())
	pass, err := ops.ImageFilters(func() (ops.ImageSet, error) { return all, nil }, time.Now).Compile(args)
	if err != nil {
		return err
	}
	names := slices.DeleteFunc(list.GetImages(), func(m *pb.Image) bool { return !pass(ops.ClusterImage{Image: m}) })
	out := []image.Summary{}
	for _, im := range ops.ImageSetOf(names) {
		out = append(out, image.Summary{
			ID: im.GetDigest(), RepoTags: im.Tags, RepoDigests: im.Digests, Created: im.GetCreated().AsTime().Unix(),
			Labels: im.GetConfig().GetLabels(), Size: im.GetSize(), SharedSize: -1, Containers: -1,
		})
	}
	slices.SortStableFunc(out, func(a, b image.Summary) int { return cmp.Compare(b.Created, a.Created) })
	answer := c.list()
	return answer.end(send(answer, out...))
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
	im, _, err := ops.ImageSetOf(list.GetImages()).Find(ref)
	if err != nil {
		return err
	}
	m := im.GetConfig()
	out := image.InspectResponse{
		ID: im.GetDigest(), RepoTags: im.Tags, RepoDigests: im.Digests, Size: im.GetSize(), GraphDriver: noStorage(),
		Created: im.GetCreated().AsTime().Format(time.RFC3339Nano), Os: m.GetOs(), Architecture: m.GetArchitecture(),
		Variant: m.GetVariant(), RootFS: image.RootFS{Type: "layers", Layers: m.GetLayers()},
	}
	return c.reply(http.StatusOK, struct {
		image.InspectResponse
		Config container.Config // up to API 1.47, it has the type of a container's
		// Compose 1 reads the volumes from this field when it recreates a container.
		ContainerConfig container.Config
	}{out, imageConfig(im), imageConfig(im)})
}

// imageHistory lists the newest step first. As for any image that Docker has pulled, only that one has an id.
func (c *call) imageHistory(api nodeAPI, ref string) error {
	list, err := api.ListImages(c.ctx, &pb.ListImagesRequest{Name: ref, History: true})
	if err != nil {
		return err
	}
	im, _, err := ops.ImageSetOf(list.GetImages()).Find(ref)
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
		out[0].ID, out[0].Tags = im.GetDigest(), im.Tags
	}
	return c.reply(http.StatusOK, out)
}
