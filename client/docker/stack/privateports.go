package stack

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/model"
)

// warnOfOpenPorts warns of ports that are less private than the files suggest. The managers do that, too, but only
// when they store a service, and with advice for the command line.
func (p *Plan) warnOfOpenPorts() {
	for _, s := range p.services {
		s.portWarnings = privateports.OfUpdate(s.Spec, p.formerSpec(s))
		for _, w := range s.portWarnings {
			p.warn(s.At("ports"), "%s: %s", w.Found, w.FileFix)
		}
	}
}

// hasPortWarning reports whether the plan already has a warning of the managers.
func (s *service) hasPortWarning(text string) bool {
	isSame := func(w privateports.Warning) bool { return strings.HasPrefix(text, w.Found) }
	return slices.ContainsFunc(s.portWarnings, isSame)
}

// formerSpec returns the stored spec of a service. A new service may be a renamed one, so it gets the ports of the
// removed services whose numbers it takes.
func (p *Plan) formerSpec(s *service) (former model.ServiceSpec) {
	if s.old != nil {
		return s.old.Spec
	}
	number := func(port model.PortSpec) model.PortSpec {
		return model.PortSpec{Protocol: port.Protocol, Published: port.Published}
	}
	takes := map[model.PortSpec]bool{}
	for _, port := range s.Spec.Ports {
		takes[number(port)] = port.Published != 0
	}
	for _, removed := range p.surplus.services {
		taken := only(removed.Spec.Ports, func(port model.PortSpec) bool { return takes[number(port)] })
		former.Ports = append(former.Ports, taken...)
	}
	return former
}
