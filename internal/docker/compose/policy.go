package compose

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// policies reads the policies under x-swarmnet. The spec already has those of the labels.
func (b *builder) policies(s *Service) {
	s.Spec.AllowFrom = b.sources(s.Spec.AllowFrom)
	if n := s.node.get("x-swarmnet", "allow-from"); n != nil {
		if len(n.items) == 0 {
			b.refuse(n.Place, "an empty list would allow everybody: name the service itself to allow nobody else")
		}
		b.overrideLabel(s, swarmnet.LabelAllowFrom, &s.Spec.AllowFrom, b.sources(n.strs()))
	}
	if n := s.node.get("x-swarmnet", "allow-to"); n != nil {
		list, err := swarmnet.ParseAllowTo(strings.Join(n.strs(), ","))
		if len(n.items) == 0 {
			b.refuse(n.Place, "an empty list is ambiguous: write none or any")
		} else if b.accept(n.Place, err) {
			b.overrideLabel(s, swarmnet.LabelAllowTo, &s.Spec.AllowTo, list)
		}
	}
}

// sources replaces the keys of this stack's services by their names.
func (b *builder) sources(list []string) (out []string) {
	for _, source := range list {
		if b.root.get("services", source) != nil {
			source = b.serviceName(source)
		}
		out = append(out, source)
	}
	return out
}

// overrideLabel sets a policy to the list under x-swarmnet, and warns if the label has asked for another one.
func (b *builder) overrideLabel(s *Service, label string, policy *[]string, list []string) {
	same := slices.Equal(slices.Sorted(slices.Values(*policy)), slices.Sorted(slices.Values(list)))
	if n := s.node.get("deploy", "labels", label); n != nil && !same {
		b.warn(n.Place, "ignored: x-%s differs, and takes precedence", label)
	}
	*policy = list
}
