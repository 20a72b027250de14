package dockerapi

import (
	"cmp"
	"net/http"
	"net/netip"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (c *call) listServices() error {
	args, pass, err := compileFilters(c, ops.ServiceFilters())
	if err != nil {
		return err
	}
	control, err := c.control()
	if err != nil {
		return err
	}
	out, req := c.list(), &pb.ListServicesRequest{AnyOf: ops.FilteredBy(args, "id", "name", "label"), PageSize: pageSize}
	if !c.flag("status") {
		req.ReadMask = &fieldmaskpb.FieldMask{Paths: ops.WithoutStatus()}
	}
	return out.end(eachPage(c.ctx, control.ListServices, req, &req.PageToken, func(p *pb.ListServicesResponse) error {
		return c.sendServices(out, control, pass, p.GetServices())
	}))
}

func (c *call) sendServices(out *list, control pb.ControlClient, pass filter.Test[ops.Service], page []*pb.Service,
) (err error) {
	var services []ops.Service
	for _, m := range page {
		var s ops.Service
		if s.Service, err = wire.ServiceFromProto(m); err == nil && c.flag("status") {
			s.Status, err = wire.ServiceStatusFromProto(m.GetStatus())
		}
		if err != nil {
			return err
		}
		if pass(s) {
			services = append(services, s)
		}
	}
	shown, err := c.showServices(control, services...)
	if err != nil {
		return err
	}
	return send(out, shown...)
}

func (c *call) inspectService() error {
	control, err := c.control()
	if err != nil {
		return err
	}
	s, err := c.service(c.ref())
	if err != nil {
		return err
	}
	out, err := c.showServices(control, s)
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, out[0])
}

// service returns a service that is not being removed.
func (c *call) service(ref string) (ops.Service, error) {
	s, err := c.ops.Service(c.ctx, ref)
	if ops.IsNotFound(err) || err == nil && s.Removing {
		return s, notFound("service", ref)
	}
	return s, err
}

// notFound has the words that clients look for.
func notFound(kind, ref string) error { return fail(http.StatusNotFound, "%s %s not found", kind, ref) }

// service is a service whose specs have the networks of older clients.
type service struct {
	swarm.Service
	Spec         dockerspec.ServiceSpec
	PreviousSpec *dockerspec.ServiceSpec `json:",omitempty"`
}

// previous returns the spec before the last change. Clients compare it with the present one to see what that has done.
func previous(s ops.Service) *model.ServiceSpec { return cmp.Or(s.Replaced, s.Previous) }

func (c *call) showServices(control pb.ControlClient, services ...ops.Service) ([]service, error) {
	r := newRelated()
	for _, s := range services {
		for _, v := range s.VIPs {
			r.needNetwork(v.Network)
		}
		r.needSecrets(s.Spec.Task)
		if previous(s) != nil {
			r.needSecrets(previous(s).Task)
		}
	}
	if err := r.read(c, control); err != nil {
		return nil, err
	}
	translate, withStatus := dockerspec.ToDocker, c.flag("status")
	if c.flag("insertDefaults") {
		translate = dockerspec.WithDefaults
	}
	spec := func(s model.ServiceSpec) dockerspec.ServiceSpec {
		d := translate(s)
		dockerspec.SetSecretIDs(d.TaskTemplate, r.secretID)
		if d.Labels == nil {
			d.Labels = map[string]string{}
		}
		networks, instead := dockerspec.OldNetworks(s)
		if instead && c.minor < 44 { // later clients do not know the old field, and their updates would lose it
			d.TaskTemplate.Networks = nil
		}
		return dockerspec.ServiceSpec{ServiceSpec: d, Networks: networks}
	}
	out := make([]service, len(services))
	for i, s := range services {
		d := &out[i]
		d.ID, d.Meta, d.Spec = string(s.ID), meta(s.Meta), spec(s.Spec)
		d.Endpoint = swarm.Endpoint{Ports: dockerspec.Ports(s.Ports), VirtualIPs: r.virtualIPs(s.VIPs)}
		if d.Spec.EndpointSpec != nil {
			d.Endpoint.Spec = *d.Spec.EndpointSpec
		}
		if previous(s) != nil {
			d.PreviousSpec = new(spec(*previous(s)))
		}
		if s.Spec.Mode.IsJob() {
			d.JobStatus = jobStatus(s.Service)
		} else {
			d.UpdateStatus = updateStatus(s.Service)
		}
		if n := s.Status; withStatus {
			d.ServiceStatus = &swarm.ServiceStatus{RunningTasks: uint64(n.Running), DesiredTasks: uint64(n.Desired)}
			if s.Spec.Mode.IsJob() {
				d.ServiceStatus.CompletedTasks = uint64(n.Completed)
			}
		}
	}
	return out, nil
}

// virtualIPs leaves IPv6 out, because proxies take the last address of a network.
func (r related) virtualIPs(vips []model.VIP) (out []swarm.EndpointVirtualIP) {
	for _, v := range vips {
		for _, s := range r.networks[v.Network].Subnets {
			if v.Addr.Is4() && s.Prefix.Contains(v.Addr) {
				addr := netip.PrefixFrom(v.Addr, s.Prefix.Bits())
				out = append(out, swarm.EndpointVirtualIP{NetworkID: string(v.Network), Addr: addr})
			}
		}
	}
	return out
}

func jobStatus(s model.Service) *swarm.JobStatus {
	began := s.Update.Started
	if began.IsZero() {
		began = s.Meta.CreatedAt
	}
	return &swarm.JobStatus{JobIteration: swarm.Version{Index: s.Update.SpecVersion}, LastExecution: began}
}

// updateStatus returns nil for a rollout that has stopped before the last change, because clients would take it for the
// result of that change.
func updateStatus(s model.Service) *swarm.UpdateStatus {
	u := s.Update
	if u.State == model.UpdateNone || changedSinceRollout(s) {
		return nil
	}
	d := &swarm.UpdateStatus{State: swarm.UpdateState(u.State.String()), StartedAt: &u.Started, Message: u.Message}
	if !u.Completed.IsZero() {
		d.CompletedAt = &u.Completed
	}
	return d
}

// changedSinceRollout reports whether a rollout has ended or was paused, and the spec has been changed since it began.
func changedSinceRollout(s model.Service) bool {
	u := s.Update
	underWay := u.State == model.UpdateRunning || u.State == model.UpdateRollingBack
	return !underWay && u.SpecVersion != 0 && u.SpecVersion != s.SpecVersion
}
