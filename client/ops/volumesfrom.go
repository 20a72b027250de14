package ops

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// MountSource is a container whose volumes and bind mounts another one gets, as with --volumes-from.
type MountSource struct {
	Ref      string
	ReadOnly bool
}

// ParseMountSource parses NAME[:ro|rw]. Like a volume's mode, it may also have z or Z, which are ignored.
func ParseMountSource(text string) (MountSource, error) {
	name, mode, hasMode := strings.Cut(text, ":")
	words := strings.Split(mode, ",")
	access := strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "z" || w == "Z" }), ",")
	source := MountSource{Ref: strings.TrimPrefix(name, "/"), ReadOnly: access == "ro"}
	emptyMode := hasMode && mode == ""
	if source.Ref == "" || emptyMode || !slices.Contains([]string{"", "ro", "rw"}, access) {
		return MountSource{}, fmt.Errorf("%q: expected NAME, NAME:ro or NAME:rw", text)
	}
	return source, nil
}

// InheritMounts returns the mounts of a new container, together with those of containers on its node. For one target,
// a later source replaces an earlier one. The container's own mount wins over both, unless it is an anonymous volume.
func (c Client) InheritMounts(ctx context.Context, own []model.Mount, from []MountSource) ([]model.Mount, error) {
	if len(from) == 0 {
		return own, nil
	}
	conn, err := c.nodeConn(ctx)
	if err != nil {
		return nil, err
	}
	all := slices.Clone(own)
	for _, source := range slices.Backward(from) {
		mounts, err := mountsOf(ctx, conn, source.Ref)
		if err == nil {
			all, err = inherit(all, mounts, source.ReadOnly)
		}
		if err != nil {
			return nil, status.Errorf(status.Code(err), "cannot use the volumes of %s: %s", source.Ref, Message(err))
		}
	}
	return all, nil
}

// inherit adds mounts to all, where it has none or an anonymous volume.
func inherit(all, mounts []model.Mount, readOnly bool) ([]model.Mount, error) {
	for _, m := range mounts {
		i := mountAt(all, m.Target)
		m.ReadOnly = m.ReadOnly || readOnly
		m.NoCopy = m.Type == model.MountVolume // only the source's image fills it
		switch {
		case m.Type == model.MountTmpfs:
		case i < 0 && m.Unnamed():
			return nil, status.Errorf(codes.InvalidArgument,
				"its volume on %s has no name, so it cannot be shared: mount the others by their names", m.Target)
		case i < 0:
			all = append(all, m)
		case all[i].Unnamed() && !m.Unnamed():
			all[i] = m
		}
	}
	return all, nil
}

func mountAt(mounts []model.Mount, target string) int {
	return slices.IndexFunc(mounts, func(m model.Mount) bool { return m.Target == target })
}

// mountsOf returns the mounts of a sandbox or task, after its image has filled its volumes.
func mountsOf(ctx context.Context, conn grpc.ClientConnInterface, ref string) ([]model.Mount, error) {
	local := pb.NewLocalClient(conn)
	m, err := local.GetSandbox(ctx, &pb.ObjectRef{Ref: ref})
	if err != nil {
		return nil, err
	}
	s, err := SandboxFrom(m)
	switch {
	case err != nil:
		return nil, err
	case s.Adoption != nil:
		return nil, status.Error(codes.InvalidArgument, "it is a container of another engine")
	case s.Spec.Task.Container == nil:
	case s.Service != "":
		return withImageVolumes(ctx, pb.NewImagesClient(conn), s.Spec.Task)
	case s.Started.IsZero(): // a data container never starts, but any access to its files fills its volumes
		_, err = local.StatFile(ctx, &pb.FileRef{Ref: string(s.ID), Path: "/"})
	}
	return s.Spec.Task.Mounts, err
}

// AnonymousVolumes returns the paths at which a service's running task has volumes that end with it. It leaves out
// those of the image if containerd does not answer.
func (c Client) AnonymousVolumes(ctx context.Context, s Sandbox) (targets []string) {
	if s.Service == "" || s.Spec.Task.Container == nil || s.State != model.SandboxRunning {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	mounts := s.Spec.Task.Mounts
	if conn, err := c.nodeConn(ctx); err == nil {
		mounts, _ = withImageVolumes(ctx, pb.NewImagesClient(conn), s.Spec.Task)
	}
	for _, m := range mounts {
		if m.Unnamed() {
			targets = append(targets, m.Target)
		}
	}
	return targets
}

// withImageVolumes returns the mounts of a service's task. Unlike those of a sandbox, they lack its image's volumes.
func withImageVolumes(ctx context.Context, api pb.ImagesClient, t model.TaskSpec) ([]model.Mount, error) {
	ref, err := model.ParseImage(t.Image())
	if err != nil {
		return nil, err
	}
	list, err := api.ListImages(ctx, &pb.ListImagesRequest{Name: t.Image()})
	for _, im := range list.GetImages() {
		tag, _ := model.ParseImage(im.GetRepository() + ":" + im.GetTag()) // it may have none
		if ref.Key() != im.GetDigest() && ref.Key() != tag.Key() {
			continue
		}
		for _, target := range im.GetConfig().GetVolumes() {
			m := model.Mount{Type: model.MountVolume, Target: path.Join("/", target)}
			if mountAt(t.Mounts, m.Target) < 0 {
				t.Mounts = append(t.Mounts, m)
			}
		}
	}
	return t.Mounts, err
}
