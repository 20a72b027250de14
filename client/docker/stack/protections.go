package stack

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/model"
)

// The managers keep what a request leaves out. A plan applies their rule first, so that it shows what will be stored, and
// so that its requests name only what the files spell out.

// keepProtections gives a service those of its stored version, and of the ports that it takes over.
func (p *Plan) keepProtections(s *service) {
	stored := model.ServiceSpec{Name: s.Spec.Name}
	if s.old != nil {
		stored = s.old.Spec
	}
	stored.Ports = slices.Concat(stored.Ports, p.portsTakenOver(s))
	spec, kept, refusal := protections.KeepService(s.Spec, stored, s.Spelled)
	if refusal != nil {
		p.refuse(s.Place, "%s", refusal.Text(protections.ByKey))
		return
	}
	s.Spec = spec
	for _, o := range kept {
		p.warn(s.Place, "%s", o.Note(protections.ByKey))
	}
	if owner := p.specInFiles(s.Spec.Task.SidecarOf()); owner != nil {
		s.Spec.Mode, s.Spec.Replicas = owner.Mode, owner.Replicas
	}
}

// specInFiles returns the spec of the service with a name, or nil.
func (p *Plan) specInFiles(name string) *model.ServiceSpec {
	for i := 0; name != "" && i < len(p.stack.Services); i++ {
		if spec := &p.stack.Services[i].Spec; strings.EqualFold(spec.Name, name) {
			return spec
		}
	}
	return nil
}

// portsTakenOver returns the ports on some addresses that other services of the stack give up, and whose numbers s gets.
// It may be a renamed service.
func (p *Plan) portsTakenOver(s *service) (taken []model.PortSpec) {
	if len(s.Spec.Ports) == 0 {
		return nil
	}
	if p.freedPorts == nil {
		p.freedPorts = p.findFreedPorts()
	}
	for _, port := range s.Spec.Ports {
		for _, freed := range p.freedPorts[portNumber(port)] {
			if s.old == nil || freed.from != s.old.ID {
				taken = append(taken, freed.port)
			}
		}
	}
	return taken
}

// freedPort is a port on some addresses that a deploy takes from a service.
type freedPort struct {
	from model.ServiceID
	port model.PortSpec
}

func portNumber(p model.PortSpec) model.PortSpec {
	return model.PortSpec{Protocol: p.Protocol, Published: p.Published}
}

func (p *Plan) findFreedPorts() map[model.PortSpec][]freedPort {
	freed := map[model.PortSpec][]freedPort{}
	for _, from := range p.cluster.of(p.stack.Name).services {
		ports := only(from.Spec.Ports, func(port model.PortSpec) bool { return port.Published != 0 && port.HostRange().IsValid() })
		if len(ports) == 0 {
			continue
		}
		next := p.specInFiles(from.Spec.Name)
		if next == nil && !p.options.Prune {
			continue
		}
		stays := map[model.PortSpec]bool{}
		for i := 0; next != nil && i < len(next.Ports); i++ {
			stays[portNumber(next.Ports[i])] = true
		}
		for _, port := range only(ports, func(port model.PortSpec) bool { return !stays[portNumber(port)] }) {
			freed[portNumber(port)] = append(freed[portNumber(port)], freedPort{from.ID, port})
		}
	}
	return freed
}

// specBeside returns the planned spec with the protections that the service has now. An admin may have changed them while
// the deploy waited.
func (s *service) specBeside(now model.ServiceSpec) (model.ServiceSpec, error) {
	next := s.Spec
	if s.Spelled&protections.AllowFrom == 0 {
		next.AllowFrom = now.AllowFrom
	}
	if s.Spelled&protections.AllowTo == 0 {
		next.AllowTo = now.AllowTo
	}
	next, _, refusal := protections.KeepService(next, now, s.Spelled)
	if refusal != nil {
		return next, refusal
	}
	return next, nil
}

// checkExternalProtections refuses an external network that lacks a protection which the files count on.
func (p *Plan) checkExternalProtections(n compose.Network, has ops.Network) {
	var lacks []string
	if n.Spec.Encrypted && !has.Spec.Encrypted && !has.Encrypted {
		lacks = append(lacks, "encrypted")
	}
	if n.Spec.Internal && !has.Spec.Internal {
		lacks = append(lacks, "internal")
	}
	if len(lacks) > 0 {
		p.refuse(n.Place, "the external network %s is not %s: run `swarmnet network update --%s %[1]s`, or remove that from the file",
			n.Spec.Name, strings.Join(lacks, " or "), strings.Join(lacks, " --"))
	}
}
