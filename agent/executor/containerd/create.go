package containerd

import (
	"cmp"
	"context"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/snapshots/v1"
	"github.com/containerd/containerd/api/types"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/doctor/taskview"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
)

const (
	baseExtension = "swarmnet.base"
	runtimeTypes  = "types.containerd.io/opencontainers/runtime-spec/1/"
)

// base is the image of a container. It is stored with the container, so that each run has the same one.
type base struct {
	Image, Snapshotter, Snapshot string
	Config                       oci.ImageConfig
	Docker                       dockerSettings
}

func asJSON(typeURL string, v any) *anypb.Any {
	text, _ := json.Marshal(v) // texts and numbers cannot fail
	return &anypb.Any{TypeUrl: typeURL, Value: text}
}

// baseOf returns the base of a container, if that exists.
func (c *client) baseOf(ctx context.Context, id string) (b base, exists bool, err error) {
	m, err := c.containers.Get(ctx, &containers.GetContainerRequest{ID: id})
	if err != nil {
		return b, false, unless(codes.NotFound, err)
	}
	err = json.Unmarshal(m.GetContainer().GetExtensions()[baseExtension].GetValue(), &b)
	return b, true, err
}

// baseFor is like baseOf, but returns the base for the image if the container does not exist.
func (c *client) baseFor(ctx context.Context, id, image string) (b base, exists bool, err error) {
	b, exists, err = c.baseOf(ctx, id)
	if err == nil && !exists {
		b, err = c.newBase(ctx, image)
	}
	return b, exists, err
}

// newBase returns the base for an image that has been fetched.
func (c *client) newBase(ctx context.Context, image string) (base, error) {
	ref, err := model.ParseImage(image)
	if err != nil {
		return base{}, err
	}
	record, err := c.find(ctx, ref)
	if record == nil {
		return base{}, cmp.Or(err, registry.About(ref, ErrNotFound))
	}
	t, err := walk(ctx, rootOf(record), c.read)
	if err != nil {
		return base{}, err
	}
	var docker struct{ Config dockerSettings }
	if err := c.read(ctx, t.path[len(t.path)-1], &docker); err != nil {
		return base{}, registry.About(ref, err)
	}
	snapshotter, err := c.ensureUnpacked(ctx, t)
	return base{t.image(ref).Ref.Full(), snapshotter, t.snapshot(), t.config.Config, docker.Config}, err
}

// prepared is a container that only lacks its process.
type prepared struct {
	spec   *specs.Spec
	mounts []*types.Mount // of its files
	group  *shimGroup     // named in spec; may be nil
}

// prepare creates the container's record and files, or takes over those of an earlier run. The record comes first,
// because containerd collects files without one.
func (k *Container) prepare(ctx context.Context, c *client, s Spec, progress func()) (prepared, error) {
	b, existed, err := c.baseFor(ctx, k.id, s.Task.Container.Image)
	if err != nil {
		return prepared{}, err
	}
	s.Task.Mounts = imagearchive.WithVolumes(s.Task.Mounts, b.Config)
	volumes, err := s.volumes()
	if err != nil {
		return prepared{}, err
	}
	spec, err := s.runtime(b.Config, volumes)
	if err != nil {
		return prepared{}, err
	}
	k.settings, k.StopSignal, k.groups = spec.Process, b.Config.StopSignal, s.Task.Container.Groups
	k.Check, k.Exposed = b.Docker.check(s.Task.Container.Check), exposedPorts(b.Config)
	k.CheckTimes = b.Docker.checkTimes()
	plainRoot := specs.User{AdditionalGids: []uint32{0}}
	k.settings.User = plainRoot
	var shared *shimGroup
	if s.Shim != nil && !s.needsOwnShim(spec) {
		shared = s.Shim.openGroup(c.pid)
		spec.Annotations = map[string]string{groupAnnotation: shared.name}
	}
	if existed {
		err = c.endRun(ctx, k.id)
	} else {
		_, err = c.containers.Create(ctx, &containers.CreateContainerRequest{Container: s.Engine.record(k.id, b, spec)})
	}
	if err != nil {
		return prepared{}, err
	}
	mounts, fresh, err := c.containerFiles(ctx, k.id, b)
	if err != nil {
		return prepared{}, err
	}
	var etc fs.FileInfo
	var blocked []string
	err = netns.WithOwnMounts(nil, func() error {
		return withRoot(mounts, filepath.Join(s.Dir, "root"), unix.MS_RDONLY, func(root string) (err error) {
			k.settings.User, err = lookUpUser(root, cmp.Or(s.Task.User, b.Config.User), k.groups)
			if err != nil {
				return err
			}
			etc, _ = os.Lstat(filepath.Join(root, "etc")) // the image may have none
			blocked = leadingIntoProc(root, spec.Mounts)
			k.hiding = taskview.Hiding(rootdir.Root(root), s.Task.Settings.Mounts)
			defer whileAnswering(volumes, progress)()
			return fillAll(volumes, root)
		})
	})
	// A start that was interrupted may have left an overlay without them.
	if err == nil && (fresh || isEmpty(writableDir(mounts[0]))) {
		err = addDockersFiles(writableDir(mounts[0]), etc)
	}
	if err == nil && len(blocked) > 0 {
		err = removeLinks(mounts, filepath.Join(s.Dir, "root"), blocked)
	}
	if err != nil {
		return prepared{}, err
	}
	if err := k.injectDevices(spec, s.Task.Container.CDIDevices); err != nil {
		return prepared{}, err
	}
	changed := len(s.Task.Container.CDIDevices) > 0 || !reflect.DeepEqual(k.settings.User, plainRoot)
	if existed || changed {
		err = c.updateSpec(ctx, k.id, spec)
	}
	return prepared{spec, mounts, shared}, err
}

func (c *client) updateSpec(ctx context.Context, id string, spec *specs.Spec) error {
	_, err := c.containers.Update(ctx, &containers.UpdateContainerRequest{
		Container:  &containers.Container{ID: id, Spec: asJSON(runtimeTypes+"Spec", spec)},
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"spec"}},
	})
	return err
}

func (cfg Config) record(id string, b base, spec *specs.Spec) *containers.Container {
	return &containers.Container{
		ID: id, Image: b.Image, Labels: map[string]string{ownerLabel: cfg.owner()},
		Runtime: &containers.Container_Runtime{Name: "io.containerd.runc.v2"}, Spec: asJSON(runtimeTypes+"Spec", spec),
		Snapshotter: b.Snapshotter, SnapshotKey: id,
		Extensions: map[string]*anypb.Any{baseExtension: asJSON(baseExtension, b)},
	}
}

// files creates a writable snapshot of a base, and returns its mounts.
func (c *client) files(ctx context.Context, key string, b base) ([]*types.Mount, error) {
	return c.prepareSnapshot(ctx,
		&snapshots.PrepareSnapshotRequest{Snapshotter: b.Snapshotter, Key: key, Parent: b.Snapshot})
}
