package controlapi

import (
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
)

// merge returns the new spec of an object from its current one and an update request. With a mask, only the fields in
// the mask change. Without one, the requested spec replaces the current one.
func merge(current, asked proto.Message, mask *fieldmaskpb.FieldMask) (proto.Message, error) {
	paths := mask.GetPaths()
	if len(paths) == 0 || slices.Equal(paths, []string{"*"}) {
		return copyOf(asked), nil
	}
	next := copyOf(current)
	for _, path := range paths {
		if !(&fieldmaskpb.FieldMask{Paths: []string{path}}).IsValid(next) {
			return nil, status.Errorf(codes.InvalidArgument, "update_mask: %q is not a field of %s: write it like \"labels\", or \"a.b\" for a field of a message", path, next.ProtoReflect().Descriptor().Name())
		}
		copyField(next.ProtoReflect(), copyOf(asked).ProtoReflect(), path)
	}
	return next, nil
}

// copyOf returns a copy that can be changed. A nil message becomes an empty one.
func copyOf[M proto.Message](m M) M {
	out := m.ProtoReflect().New().Interface()
	proto.Merge(out, m)
	return out.(M)
}

// copyField sets the field with a valid path to its value in from, or clears it.
func copyField(to, from protoreflect.Message, path string) {
	name, rest, nested := strings.Cut(path, ".")
	f := to.Descriptor().Fields().ByName(protoreflect.Name(name))
	switch {
	case nested && (to.Has(f) || from.Has(f)):
		copyField(to.Mutable(f).Message(), from.Get(f).Message(), rest)
	case from.Has(f):
		to.Set(f, from.Get(f))
	default:
		to.Clear(f)
	}
}
