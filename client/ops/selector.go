package ops

import (
	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A selector keeps a list as short as its question. A list has at least the objects that it selects, and has all if the
// selector is nil, or if the managers are too old for it. So callers still pick the objects that they want.

// Meaning selects the objects that some references can mean.
func Meaning[R ~string](refs ...R) *pb.Selector {
	texts := make([]string, len(refs))
	for i, ref := range refs {
		texts[i] = string(ref)
	}
	return &pb.Selector{IdPrefixes: texts, Names: texts}
}

// Beginning selects the objects whose name or id has a prefix.
func Beginning(prefix string) *pb.Selector {
	return &pb.Selector{IdPrefixes: []string{prefix}, NamePrefixes: []string{prefix}}
}

// Labelled selects the objects with a label, given as KEY or KEY=VALUE.
func Labelled(label string) *pb.Selector { return &pb.Selector{Labels: []string{label}} }

// Attached selects the networks of some attachments.
func Attached(list []model.NetworkAttachment) *pb.Selector {
	refs := make([]model.NetworkID, len(list))
	for i, a := range list {
		refs[i] = a.Network
	}
	return Meaning(refs...)
}

// NetworksOf selects the networks of a service, and the ingress network if it has ports.
func NetworksOf(s model.ServiceSpec) *pb.Selector {
	anyOf := Attached(s.Networks)
	anyOf.Ingress = len(s.Ports) > 0
	return anyOf
}

// FilteredBy selects the objects that can pass some filters. It uses the first of the keys that has values. They may be
// id, label, names, and name if that means a prefix.
func FilteredBy(args filter.Args, keys ...string) *pb.Selector {
	for _, key := range keys {
		switch values := args[key]; {
		case len(values) == 0:
		case key == "id":
			return &pb.Selector{IdPrefixes: values}
		case key == "name":
			return &pb.Selector{NamePrefixes: values}
		case key == "names":
			return &pb.Selector{Names: values}
		case key == "label":
			return Labelled(values[0]) // an object needs all of them
		}
	}
	return nil
}
