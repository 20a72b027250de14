package dockerapi

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/moby/moby/api/types/container"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// box is a sandbox, which Docker's clients see as a container.
type box struct {
	ops.Sandbox
	healthLog []*pb.HealthResult
}

func boxFrom(m *pb.Sandbox) (box, error) {
	s, err := ops.SandboxFrom(m)
	s.Spec.DockerForm = cmp.Or(m.GetSpec().GetDockerForm(), m.GetPublicDockerForm())
	return box{s, m.GetHealthLog()}, err
}

func (b box) ref() *pb.ObjectRef { return &pb.ObjectRef{Ref: string(b.ID)} }

func (b box) mustRun() error {
	if b.State != model.SandboxRunning {
		return fail(http.StatusConflict, "container %s is not running", b.ID)
	}
	return nil
}

func noContainer(ref string) error { return fail(http.StatusNotFound, "No such container: %s", ref) }

// boxPages passes all containers to take, a page at a time and the newest first.
func (c *call) boxPages(take func([]box) error) error {
	local, err := c.ops.Local(c.ctx)
	if err != nil {
		return err
	}
	req := &pb.ListSandboxesRequest{All: true, EndedTasks: true, PageSize: pageSize}
	return eachPage(c.ctx, local.ListSandboxes, req, &req.PageToken, func(page *pb.ListSandboxesResponse) error {
		boxes, err := ordered.Convert(page.GetSandboxes(), boxFrom)
		if err != nil {
			return err
		}
		return take(boxes)
	})
}

func (c *call) eachBox(take func(box)) error {
	return c.boxPages(func(page []box) error {
		for _, b := range page {
			take(b)
		}
		return nil
	})
}

// boxes returns the containers that match.
func (c *call) boxes(match func(box) bool) (out []box, err error) {
	err = c.eachBox(func(b box) {
		if match(b) {
			out = append(out, b)
		}
	})
	return out, err
}

// findBox returns a container by its name or the beginning of its id. The daemon also takes a task's name up to a
// dot, but then `docker inspect SERVICE` would show a task.
func (c *call) findBox(api nodeAPI, ref string) (box, error) {
	name := strings.TrimPrefix(ref, "/")
	m, err := api.GetSandbox(c.ctx, &pb.ObjectRef{Ref: name})
	switch {
	case name == "" || ops.IsNotFound(err):
		return box{}, noContainer(ref)
	case err == nil && (m.GetSpec().GetName() == name || refs.MeansID(name, m.GetId())):
		return boxFrom(m)
	}
	all, err := c.boxes(func(b box) bool { return refs.MeansID(name, b.ID) })
	switch {
	case err != nil:
		return box{}, err
	case len(all) == 0:
		return box{}, noContainer(ref)
	case len(all) > 1:
		return box{}, invalid("multiple IDs found with provided prefix: %s", ref)
	}
	if m, err = api.GetSandbox(c.ctx, all[0].ref()); err != nil { // a list lacks the health checks
		return box{}, err
	}
	return boxFrom(m)
}

func (c *call) createContainer(api nodeAPI) error {
	var req dockerspec.ContainerRequest
	warnings, err := c.decode(&req)
	if err = cmp.Or(err, c.checkPlatform()); err != nil {
		return err
	}
	if req.Config == nil || req.Image == "" {
		return invalid("a container needs an Image")
	}
	if err := c.followTag(api, req.Image); err != nil {
		return err
	}
	all, err := c.imagesNamed(api, req.Image)
	if err != nil {
		return err
	}
	im, name, err := all.Find(req.Image)
	if err != nil {
		return err
	}
	written := req.Image
	req.Image = name
	spec, notes, err := dockerspec.SandboxFromDocker(req, imageConfig(im))
	if err != nil {
		return err
	}
	if err := c.findOwner(api, &spec); err != nil {
		return err
	}
	ownMounts := spec.Task.Mounts
	if err := c.inheritMounts(api, &spec.Task, req.HostConfig); err != nil {
		return err
	}
	if admit := c.options.Admit; admit != nil {
		if err := admit(c.ctx, &spec.Task); err != nil {
			return invalid("%s", ops.Message(err))
		}
	}
	req.Image = written
	spec.DockerForm = dockerspec.SandboxForm(req, spec, imageConfig(im))
	spec.Name = strings.TrimPrefix(c.query("name"), "/")
	for i := range spec.Networks {
		warnings = append(warnings, c.fitAttachment(api, &spec.Networks[i])...)
	}
	warnings = append(warnings, c.ops.VolumeWarnings(c.ctx, spec.Task)...)
	if err := ownlabels.Container.Check(spec.Task.Labels, nil); err != nil {
		return invalid("%v", err)
	}
	m, err := api.CreateSandbox(c.ctx, &pb.CreateSandboxRequest{Spec: wire.SandboxSpecToProto(spec)})
	if ops.IsNotFound(err) { // clients take 404 for a missing image, and pull it
		return invalid("%s", ops.Message(err))
	} else if err != nil {
		return c.nameTaken(api, spec.Name, err)
	}
	c.createVolumes(api, ownMounts)
	warnings = append(warnings, m.GetWarnings()...)
	for _, n := range notes {
		warnings = append(warnings, n.Field+": "+n.Text)
	}
	out := container.CreateResponse{ID: m.GetId(), Warnings: append([]string{}, warnings...)}
	return c.reply(http.StatusCreated, out)
}

// nameTaken gives Docker's words to the refusal of a name.
func (c *call) nameTaken(api nodeAPI, name string, err error) error {
	if status.Code(err) == codes.AlreadyExists {
		if other, _ := c.findBox(api, name); other.Spec.Name == name && name != "" {
			return fail(http.StatusConflict, "Conflict. The container name %q is already in use by container %q: "+
				"remove or rename that one", "/"+name, other.ID)
		}
	}
	return err
}

func (c *call) renameContainer(api nodeAPI, b box) error {
	name := strings.TrimPrefix(c.query("name"), "/")
	if name == b.Spec.Name {
		return invalid("the container has the name %s already", name)
	}
	if _, err := api.RenameSandbox(c.ctx, &pb.RenameSandboxRequest{Ref: string(b.ID), Name: name}); err != nil {
		return c.nameTaken(api, name, err)
	}
	return c.reply(http.StatusNoContent, nil)
}

func (c *call) removeContainer(api nodeAPI, b box) error {
	if c.flag("link") {
		return invalid("a link cannot be removed: create the container again without it")
	}
	req := &pb.RemoveSandboxRequest{Ref: string(b.ID), Force: c.flag("force"), Volumes: c.flag("v")}
	_, err := api.RemoveSandbox(c.ctx, req)
	if status.Code(err) == codes.FailedPrecondition && b.Active() && b.Service == "" && b.Adoption == nil {
		return fail(http.StatusConflict, "cannot remove container %q: container is running: stop it, or force it",
			"/"+b.Spec.Name)
	} else if err != nil {
		return err
	}
	return c.reply(http.StatusNoContent, nil)
}

func (c *call) pruneContainers(nodeAPI) error {
	p := ops.Prune{Tasks: true, Measure: true, AtOnce: parallel.Width}
	if err := c.readPruneFilters(&p, ops.PruneOfSandboxes); err != nil {
		return err
	}
	pruned, err := c.ops.PruneSandboxes(c.ctx, p)
	if err != nil {
		return withoutContainerd(err)
	}
	return c.reply(http.StatusOK, container.PruneReport{ContainersDeleted: pruned.Removed, SpaceReclaimed: pruned.Reclaimed})
}
