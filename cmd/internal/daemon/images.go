package daemon

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// pullReportInterval is the least time between two messages with the progress of a pull.
const pullReportInterval = 100 * time.Millisecond

// imagesServer serves the images and volumes of this node.
type imagesServer struct {
	pb.UnimplementedImagesServer
	d *daemon
}

// engineErrorToStatus converts an error of the container engine, about an image, a volume or a container, into a gRPC
// status.
func engineErrorToStatus(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, containerd.ErrNotFound):
		return status.Error(codes.NotFound, err.Error())
	case errors.Is(err, containerd.ErrExists):
		return status.Error(codes.AlreadyExists, err.Error())
	case errors.Is(err, executor.ErrUnavailable):
		return status.Errorf(codes.FailedPrecondition, "%v: see `swarmnet doctor`", err)
	}
	return wire.FailedWith(model.CauseOf(err), err.Error())
}

func imagesToProto(all ...containerd.Image) (out []*pb.Image) {
	for _, im := range all {
		m := &pb.Image{
			Repository: im.Ref.Repository(), Tag: im.Ref.Tag, Digest: im.Ref.Digest,
			Size: im.Size, ExposedPorts: im.Ports, Config: imageConfig(im),
		}
		if !im.Created.IsZero() {
			m.Created = timestamppb.New(im.Created)
		}
		out = append(out, m)
	}
	return out
}

// imageConfig returns the configuration of an image for the API. It leaves out the history of the build, because that
// may have secret arguments.
func imageConfig(im containerd.Image) *pb.ImageConfig {
	c, platform := im.Config.Config, im.Config.Platform
	m := &pb.ImageConfig{
		Env: c.Env, Entrypoint: c.Entrypoint, Args: c.Cmd, User: c.User, Dir: c.WorkingDir, Labels: c.Labels,
		Volumes: slices.Sorted(maps.Keys(c.Volumes)), StopSignal: c.StopSignal,
		Os: platform.OS, Architecture: platform.Architecture, Variant: platform.Variant,
	}
	for _, layer := range im.Config.RootFS.DiffIDs {
		m.Layers = append(m.Layers, layer.String())
	}
	if times := im.CheckTimes; len(im.CheckTest) > 0 || times != (model.ImageCheck{}) {
		m.Healthcheck = &pb.ImageHealthcheck{
			Test: im.CheckTest, Retries: times.Retries,
			Interval: durationpb.New(times.Interval), Timeout: durationpb.New(times.Timeout),
			StartPeriod: durationpb.New(times.StartPeriod), StartInterval: durationpb.New(times.StartInterval),
		}
	}
	return m
}

func (s imagesServer) CheckLogin(ctx context.Context, req *pb.CheckLoginRequest) (*pb.CheckLoginResponse, error) {
	login := wire.LoginFromProto(req.GetLogin())
	// Validate the registry by parsing the name of a made-up image in it.
	if ref, _ := model.ParseImage(login.Registry + "/a"); ref.Registry == "" || ref.Registry != login.Registry {
		return nil, status.Errorf(codes.InvalidArgument, "%q is not a registry: expected HOST[:PORT]", login.Registry)
	}
	err := s.d.containers.Registries.CheckLogin(ctx, login)
	if errors.Is(err, registry.ErrDenied) {
		return nil, status.Error(codes.Unauthenticated, err.Error())
	}
	return &pb.CheckLoginResponse{}, engineErrorToStatus(err)
}

func parseImageRequest(req *pb.ImageRequest) (model.ImageRef, model.PullPolicy, error) {
	ref, err := model.ParseImage(req.GetImage())
	policy, policyErr := wire.PullPolicyFromProto(req.GetPull())
	if err = cmp.Or(err, policyErr); err != nil {
		err = badRequest(err)
	}
	return ref, policy, err
}

func (s imagesServer) ResolveImage(ctx context.Context, req *pb.ImageRequest) (*pb.ResolveImageResponse, error) {
	ref, policy, err := parseImageRequest(req)
	if err != nil {
		return nil, err
	}
	login := wire.LoginFromProto(req.GetLogin())
	if mgr, err := s.d.manager(); err == nil && login == (model.Login{}) {
		login = mgr.StoredLogin(ref)
	}
	out, err := s.d.resolveTag(registry.WithLogin(ctx, login), ref, policy)
	if err != nil {
		return nil, engineErrorToStatus(err)
	}
	if !req.GetVolumes() {
		out.Volumes = nil
	}
	return out, nil
}

// reportPull returns the callback that sends the progress of a pull to a stream.
func reportPull(send func(*pb.PullProgress) error) containerd.Progress {
	var lastSent time.Time
	return func(done, total int64) {
		if done == total || time.Since(lastSent) >= pullReportInterval {
			lastSent = time.Now()
			_ = send(&pb.PullProgress{Done: done, Total: total}) // the pull ends with the stream
		}
	}
}

// PrepareImage fetches an image as a task of a service would: from its registry, or from other nodes through the
// calling manager. A manager calls it before it moves a volume to this node.
func (s imagesServer) PrepareImage(req *pb.PrepareImageRequest, stream pb.Images_PrepareImageServer) error {
	image := req.GetImage()
	_, policy, err := parseImageRequest(image)
	if err != nil {
		return err
	}
	ctx := registry.WithLogin(stream.Context(), wire.LoginFromProto(image.GetLogin()))
	ctx = context.WithValue(ctx, imageManagerKey{}, req.GetManager())
	// PullChosen means that the user has set the pull policy, so it is not the default.
	spec := model.Container{Image: image.GetImage(), Pull: policy, PullChosen: req.GetPullChosen()}
	return engineErrorToStatus(s.d.containers.Prefetch(ctx, spec, reportPull(stream.Send)))
}

// PullImage makes sure that the node has an image, for a user. In a cluster, a tag may stand for an image that was
// loaded through a manager, and not for the registry's: see imagetagsync.go. syncTag then fetches that image, and Pull
// finds it.
func (s imagesServer) PullImage(req *pb.ImageRequest, stream pb.Images_PullImageServer) error {
	ref, policy, err := parseImageRequest(req)
	if err != nil {
		return err
	}
	ctx := registry.WithLogin(stream.Context(), wire.LoginFromProto(req.GetLogin()))
	progress := reportPull(stream.Send)
	synced, err := s.d.syncTag(ctx, ref, policy, progress)
	if err != nil {
		return engineErrorToStatus(err)
	}
	im, err := s.d.containers.Pull(ctx, ref, policy, progress)
	if err == nil && ref.Digest != "" { // mark it as a user's image, or sweepImages would remove it
		err = s.d.containers.Keep(stream.Context(), ref)
	}
	if err != nil {
		return engineErrorToStatus(err)
	}
	if policy == model.PullAlways && ref.Digest == "" { // the registry's image has replaced any loaded one
		s.d.releaseTag(ctx, ref)
	}
	return stream.Send(&pb.PullProgress{Image: imagesToProto(im)[0], Note: synced.note})
}

func (s imagesServer) LoadImages(stream pb.Images_LoadImagesServer) error {
	loaded, err := s.d.containers.Load(stream.Context(), chunks.Reader(stream.Recv))
	if err != nil {
		return engineErrorToStatus(err)
	}
	s.d.awaitContainerdReport(stream.Context())
	list, err := s.d.recordLoads(stream.Context(), loaded)
	if err != nil {
		return err
	}
	return stream.SendAndClose(list)
}

func (s imagesServer) ListImages(ctx context.Context, req *pb.ListImagesRequest) (*pb.ImageList, error) {
	all, containers, err := s.selectImages(ctx, req)
	list := &pb.ImageList{Images: imagesToProto(all...), Containers: containers}
	if req.GetHistory() {
		for i, im := range all {
			list.Images[i].History = buildSteps(im)
		}
	}
	return list, engineErrorToStatus(err)
}

// selectImages returns the images that a request asks for. containers has the digest of each container's image by the
// container's id, if the request asks for that.
func (s imagesServer) selectImages(ctx context.Context, req *pb.ListImagesRequest,
) (all []containerd.Image, containers map[string]string, err error) {
	engine, id := s.d.containers, req.GetContainer()
	if id != "" {
		im, exists, err := engine.ImageOf(ctx, model.TaskID(id))
		if err != nil {
			return nil, nil, err
		}
		if exists {
			return []containerd.Image{im}, map[string]string{id: im.Ref.Digest}, nil
		}
	}
	// If the requested container does not exist, only the name selects images. Without either filter, all are listed.
	switch {
	case req.GetName() != "":
		all, err = engine.ImagesNamed(ctx, req.GetName())
	case id == "":
		all, err = engine.Images(ctx)
	}
	if err == nil && req.GetContainers() && id == "" {
		containers, err = engine.ContainerImages(ctx)
	}
	return all, containers, err
}

func (s imagesServer) RemoveImage(ctx context.Context, req *pb.RemoveImageRequest) (*pb.RemoveImageResponse, error) {
	before, _ := s.d.containers.Images(ctx) // if containerd fails, the removal below fails, too
	var err error
	if req.GetUntag() {
		err = s.d.containers.Untag(ctx, req.GetRef())
	} else {
		err = s.d.containers.RemoveImage(ctx, req.GetRef(), req.GetForce())
	}
	if err != nil {
		return nil, engineErrorToStatus(err)
	}
	// Tell the managers about each tag that this node no longer has.
	after, err := s.d.containers.Images(ctx)
	for _, im := range before {
		stays := slices.ContainsFunc(after, func(o containerd.Image) bool { return o.Ref.Short() == im.Ref.Short() })
		if err == nil && !stays {
			s.d.releaseTag(ctx, im.Ref)
		}
	}
	return &pb.RemoveImageResponse{}, nil
}
