package controlapi

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// TakePorts hands ports over to a service, if that can answer their clients at once.
func (s *Server) TakePorts(ctx context.Context, req *pb.TakePortsRequest) (*pb.Service, error) {
	ports, err := wire.PortSpecsFromProto(req.GetPorts())
	if err != nil {
		return nil, malformed(err)
	}
	if len(ports) == 0 {
		return nil, status.Error(codes.InvalidArgument, "ports: expected at least one")
	}
	v, svc, err := lookUp(ctx, s, (*state.State).FindService, req.GetRef())
	if err != nil {
		return nil, err
	}
	ports = withFamilies(model.ServiceSpec{Ports: ports}.UniquePorts(), &svc.Spec)
	next, err := serviceSpec(v, wire.ServiceSpecToProto(state.WithPorts(svc.Spec, ports)), &svc.Spec)
	if err != nil {
		return nil, err
	}
	if err := checkPublished(v, svc.Spec.Ports, next.Ports); err != nil {
		return nil, err
	}
	if err := s.checkReachable(v, svc, next); err != nil {
		return nil, err
	}
	if err := checkKeepsIPv6(v, svc, ports); err != nil {
		return nil, err
	}
	v, _, err = s.write(ctx, state.TakePorts{ID: svc.ID, Ports: ports, Version: req.GetVersion()})
	if err != nil || s.onlyChecks {
		return nil, err
	}
	m := serviceNow(v, svc)
	m.Status.Notes = noteFinder{v: v}.ofChange(next, &svc.Spec)
	return m, nil
}

// checkReachable refuses a service without a task to which the routing mesh could lead now. next is its spec with the
// ports. A trial runs no tasks, so it judges by the spec.
func (s *Server) checkReachable(v *state.State, svc model.Service, next model.ServiceSpec) error {
	if !s.onlyChecks && hasReachableTask(v, svc) {
		return nil
	}
	// Tasks join the ingress network, or get their default route in the fabric, only if they start with a port.
	needsPort := v.NeedsIngressEndpoint(next) || len(v.LANs(next.Networks)) > 0
	if needsPort && !svc.Spec.PublishesIngress() {
		return status.Errorf(codes.FailedPrecondition, "the routing mesh cannot reach the tasks of service %s: "+
			"give it an overlay network that is not internal, or another published port", svc.Spec.Name)
	}
	keepsTasks := !next.Mode.IsJob() && (next.Replicas > 0 || !next.Mode.HasSlots())
	if s.onlyChecks && keepsTasks {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition, "service %s has no running task that could answer the port's clients: "+
		"see `swarmnet service ps %[1]s`", svc.Spec.Name)
}

func hasReachableTask(v *state.State, svc model.Service) bool {
	view := v.Shared()
	for t := range view.TasksByService(svc.ID) {
		runs := t.Desired == model.DesireRunning && t.Status.State == model.TaskRunning
		if !runs || t.Status.Ailing() || view.LacksSidecar(t.Service, t.ID) {
			continue
		}
		if n := view.Node(t.Node); n == nil || n.Status.State != model.NodeReady {
			continue
		}
		for e := range v.EndpointsByTask(t.ID) {
			n, _ := v.Network(e.Network)
			if e.DefaultRoute && n.RoutesPorts() {
				return true
			}
		}
	}
	return false
}

// checkKeepsIPv6 refuses a handover after which a port would turn its IPv6 clients away.
func checkKeepsIPv6(v *state.State, taker model.Service, ports []model.PortSpec) error {
	lacking := networkWithoutIPv6(v, taker.Spec, model.PublishIngress)
	if lacking == "" {
		return nil
	}
	onlyIPv4 := func(p model.PortSpec) bool { return p.Place().HostIP.Is4() }
	for _, giver := range v.PortHolders(slices.DeleteFunc(slices.Clone(ports), onlyIPv4), taker.ID) {
		if networkWithoutIPv6(v, giver.Spec, model.PublishIngress) == "" {
			return status.Errorf(codes.FailedPrecondition, "service %s answers IPv6 clients, and %s could not: "+
				"run `swarmnet network update --ipv6 %s` first", giver.Spec.Name, taker.Spec.Name, lacking)
		}
	}
	return nil
}
