package dockerapi

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/docker/stack"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// readSpec returns the spec of the request's body. s is the service that it changes, or the zero value.
func (c *call) readSpec(s ops.Service) (spec model.ServiceSpec, warnings []string, err error) {
	old := s.Spec
	var req dockerspec.ServiceSpec
	if warnings, err = c.decode(&req); err != nil {
		return spec, nil, err
	}
	req.Name = cmp.Or(req.Name, old.Name)
	d := req.Current()
	if len(req.TaskTemplate.Networks) > 0 && c.resolveNetworks(req.Networks) != nil {
		req.Networks = nil // they have no effect, and may be outdated
	}
	if err := c.resolveNetworks(d.TaskTemplate.Networks); err != nil {
		return spec, nil, err
	}
	if err := c.nameSecrets(d.TaskTemplate); err != nil {
		return spec, nil, err
	}
	dockerspec.SetSecretIDs(d.TaskTemplate, dockerspec.Versions(old.Task))
	spec, notes, err := dockerspec.FromDocker(d, old)
	if err != nil {
		return spec, nil, err
	}
	// `docker stack deploy` drops network_mode and the addresses of ports. FromDocker has decided about the policies.
	spec, kept, refusal := protections.KeepService(spec, old, protections.AllowFrom|protections.AllowTo)
	if refusal != nil {
		return spec, nil, invalid("%v", refusal)
	}
	warnings = append(warnings, protections.Notes(kept, protections.ByCommand)...)
	c.ops.InDeploy = isDeploy(req)
	c.ops.Logins = func(_ context.Context, host string) (model.Login, error) { return c.login(host) }
	if err := c.checkImage(spec.Task, old, isDeploy(req)); err != nil {
		return spec, nil, err
	}
	ownlabels.KeepBuilt(&spec, old)
	spec.Task.Mounts = withHiddenVolumes(spec, old)
	warnings = append(warnings, dockerspec.ResolveSources(&spec, old)...)
	if isDeploy(req) {
		lines, err := c.nameVolumes(&spec, d, old)
		if err != nil {
			return spec, nil, err
		}
		warnings = append(warnings, lines...)
		if err := stack.CheckLeftVolumes(c.ctx, c.ops, spec); err != nil {
			return spec, nil, fail(http.StatusConflict, "%v", err)
		}
	}
	spec.DockerForm = dockerspec.Form(req, spec, old)
	if isDeploy(req) && s.GaveUp() {
		spec.Task.ForceUpdate = old.Task.ForceUpdate + 1
	}
	if isDeploy(req) && old.Mode.IsJob() {
		spec.Task = withNewestSecrets(spec.Task, old.Task)
	}
	for _, n := range notes {
		warnings = append(warnings, n.Text)
	}
	return spec, warnings, nil
}

// withNewestSecrets asks for the newest versions if a job runs again. The managers keep those that a deploy names.
func withNewestSecrets(next, old model.TaskSpec) model.TaskSpec {
	if proto.Equal(wire.TaskSpecToProto(next), wire.TaskSpecToProto(old)) {
		return next
	}
	next.Secrets = slices.Clone(next.Secrets)
	for i := range next.Secrets {
		next.Secrets[i].Version = ""
	}
	return next
}

// isDeploy reports whether a spec comes from a stack's file. Docker's API has no call for a deploy. But other updates
// send back the spec that they have read, which always names its runtime, and `docker stack deploy` names none.
func isDeploy(req dockerspec.ServiceSpec) bool {
	return req.Labels[compose.LabelStack] != "" && req.TaskTemplate.Runtime == ""
}

// resolveNetworks replaces names by ids, as the stored spec has them.
func (c *call) resolveNetworks(list []swarm.NetworkAttachmentConfig) error {
	if len(list) == 0 {
		return nil
	}
	targets := ordered.Map(list, func(a swarm.NetworkAttachmentConfig) string { return a.Target })
	set, err := c.ops.Networks(c.ctx, ops.Meaning(targets...))
	if err := cmp.Or(err, set.ClusterErr); err != nil {
		return err
	}
	for i, a := range list {
		if strings.HasPrefix(a.Target, model.SidecarPrefix) {
			continue
		}
		n, err := findNetwork(set, a.Target)
		if err := cmp.Or(err, n.ForServices()); err != nil {
			return err
		}
		list[i].Target = string(n.ID)
	}
	return nil
}

// nameSecrets completes the references that only have an id.
func (c *call) nameSecrets(t swarm.TaskSpec) (err error) {
	complete := func(kind model.SecretKind, name *string, id string) {
		if *name == "" && err == nil {
			var s model.Secret
			s, err = c.secret(kind, id)
			*name = s.Name
		}
	}
	if t.ContainerSpec == nil {
		return nil
	}
	for _, r := range t.ContainerSpec.Secrets {
		if r != nil {
			complete(model.KindSecret, &r.SecretName, r.SecretID)
		}
	}
	for _, r := range t.ContainerSpec.Configs {
		if r != nil {
			complete(model.KindConfig, &r.ConfigName, r.ConfigID)
		}
	}
	return err
}

func (c *call) createService() error {
	spec, warnings, err := c.readSpec(ops.Service{})
	if err != nil {
		return err
	}
	if err := c.refuseRenamed(spec); err != nil {
		return err
	}
	client := c.ops
	client.MoreMayFollow = spec.Labels[compose.LabelStack] != ""
	client.GeneratesName = spec.Name == ""
	s, err := client.CreateService(c.ctx, &spec, func() error { return nil })
	if err != nil {
		return err
	}
	warnings = append(warnings, remarks(s)...)
	return c.reply(http.StatusCreated, swarm.ServiceCreateResponse{ID: s.GetId(), Warnings: withSocket(warnings, s)})
}

// remarks returns the warnings and notes of the managers, because Docker's answers have one list for both.
func remarks(changed *pb.Service) []string {
	return slices.Concat(changed.GetStatus().GetNotes(), changed.GetStatus().GetWarnings())
}

// withSocket adds the note on a bind of Docker's socket, if a stored service has one.
func withSocket(warnings []string, s *pb.Service) []string {
	spec, _ := wire.ServiceSpecFromProto(s.GetSpec())
	if note := dockerspec.SocketNote(spec); note != "" {
		return append(warnings, note)
	}
	return warnings
}

func (c *call) updateService() error {
	s, err := c.service(c.ref())
	if err != nil {
		return err
	}
	if err := c.checkVersion(s.Meta, s.SpecUpdated); err != nil {
		return err
	}
	switch rollback := c.query("rollback"); rollback {
	case "", "none":
	case "previous":
		return c.rollBack(s)
	default:
		return invalid("rollback=%s is not possible: expected previous or none", rollback)
	}
	next, warnings, err := c.readSpec(s)
	if err != nil {
		return err
	}
	changed, err := c.ops.ChangeService(c.ctx, string(s.ID), func(spec *model.ServiceSpec) error {
		if !reflect.DeepEqual(*spec, s.Spec) {
			return errStale
		}
		*spec = next
		return nil
	})
	if err != nil {
		return err
	}
	sameMounts := reflect.DeepEqual(next.Task.Mounts, s.Spec.Task.Mounts)
	if !sameMounts || next.DockerSocketChoice() != s.Spec.DockerSocketChoice() {
		warnings = withSocket(warnings, changed.Service)
	}
	warnings = append(warnings, remarks(changed.Service)...)
	return c.reply(http.StatusOK, swarm.ServiceUpdateResponse{Warnings: warnings})
}

func (c *call) rollBack(s ops.Service) error {
	control, err := c.control()
	if err != nil {
		return err
	}
	restored, err := control.RollbackService(c.ctx, &pb.ObjectRef{Ref: string(s.ID)})
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, swarm.ServiceUpdateResponse{Warnings: remarks(restored)})
}

func (c *call) removeService() error {
	s, err := c.service(c.ref())
	if err != nil {
		return err
	}
	control, err := c.control()
	if err != nil {
		return err
	}
	if _, err := control.RemoveService(c.ctx, &pb.ObjectRef{Ref: string(s.ID)}); err != nil {
		return err
	}
	return c.reply(http.StatusOK, nil)
}
