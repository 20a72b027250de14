package dockerapi

import (
	"cmp"
	"maps"
	"net/http"

	"github.com/moby/moby/api/types/volume"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func volumeTo(m *pb.Volume) volume.Volume {
	o := *cmp.Or(wire.VolumeOptionsFromProto(m.GetOptions()), &model.VolumeOptions{})
	return volume.Volume{
		Name: m.GetName(), Driver: "local", Scope: "local", Mountpoint: m.GetPath(), Labels: o.Labels,
		Options: dockerspec.DriverOptions(o),
	}
}

func (c *call) listVolumes(api nodeAPI) error {
	args, pass, err := compileFilters(c, ops.VolumeFilters())
	if err != nil {
		return err
	}
	list, err := api.ListVolumes(c.ctx, &pb.ListVolumesRequest{WithoutUsers: !args.Has("dangling")})
	if err != nil {
		return err
	}
	out := c.list()
	out.before, out.after = `{"Volumes":`, `,"Warnings":null}`
	for _, m := range list.GetVolumes() {
		v := volumeTo(m)
		if pass(ops.ListedVolume{Name: v.Name, Labels: v.Labels, Used: len(m.GetUsers()) > 0}) {
			if err := send(out, v); err != nil {
				return err
			}
		}
	}
	return out.end(nil)
}

func noVolume(name string) error { return fail(http.StatusNotFound, "get %s: no such volume", name) }

func (c *call) replyVolume(api nodeAPI, status int, name string) error {
	list, err := api.ListVolumes(c.ctx, &pb.ListVolumesRequest{Name: name, WithoutUsers: true})
	for _, m := range list.GetVolumes() {
		if m.GetName() == name {
			return c.reply(status, volumeTo(m))
		}
	}
	return cmp.Or(err, noVolume(name))
}

func (c *call) inspectVolume(api nodeAPI) error { return c.replyVolume(api, http.StatusOK, c.ref()) }

func (c *call) createVolume(api nodeAPI) error {
	req := volume.CreateRequest{}
	if _, err := c.decode(&req); err != nil {
		return err
	}
	if req.ClusterVolumeSpec != nil {
		return invalid("ClusterVolumeSpec: swarmnet has no cluster volumes: the driver local mounts NFS and CIFS")
	}
	labels := map[string]string{}
	maps.Copy(labels, req.Labels)
	if req.Name == "" {
		req.Name, labels[model.AnonymousVolumeLabel] = model.NewID(), ""
	}
	o, err := dockerspec.VolumeFromDocker(req.Driver, req.DriverOpts, labels)
	if err != nil {
		return err
	}
	_, err = api.CreateVolume(c.ctx, &pb.CreateVolumeRequest{Name: req.Name, Options: wire.VolumeOptionsToProto(o)})
	if err != nil {
		return err
	}
	return c.replyVolume(api, http.StatusCreated, req.Name)
}

// createVolumes creates the named volumes of a new container. Its start tries again, and reports a failure.
func (c *call) createVolumes(api nodeAPI, mounts []model.Mount) {
	for _, m := range mounts {
		if m.Type == model.MountVolume && !m.Unnamed() {
			req := &pb.CreateVolumeRequest{Name: m.Source, Options: wire.VolumeOptionsToProto(m.Volume)}
			_, _ = api.CreateVolume(c.ctx, req)
		}
	}
}

func (c *call) removeVolume(api nodeAPI) error {
	switch _, err := api.RemoveVolume(c.ctx, &pb.ObjectRef{Ref: c.ref()}); {
	case err == nil, ops.IsNotFound(err) && c.flag("force"):
		return c.reply(http.StatusNoContent, nil)
	case ops.IsNotFound(err):
		return noVolume(c.ref())
	default:
		return conflict(err)
	}
}

// pruneVolumes removes unused volumes. From API 1.42 on, those with a name need the filter all.
func (c *call) pruneVolumes(api nodeAPI) error {
	p := ops.Prune{All: c.minor < 42, Measure: true}
	if err := c.readPruneFilters(&p, ops.PruneOfVolumes); err != nil {
		return err
	}
	pruned, err := ops.PruneVolumes(c.ctx, api, p)
	if err != nil {
		return err
	}
	report := volume.PruneReport{VolumesDeleted: append([]string{}, pruned.Removed...), SpaceReclaimed: pruned.Reclaimed}
	return c.reply(http.StatusOK, report)
}
