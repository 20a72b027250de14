package specflags

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// leaf is a field of ServiceSpec that has no fields of its own.
type leaf struct {
	path  string       // such as Task.Mounts.Tmpfs.Mode
	owner reflect.Type // the struct that declares it
}

func (l leaf) name() string { return l.path[strings.LastIndex(l.path, ".")+1:] }

func (l leaf) ofTask() bool { return strings.HasPrefix(l.path, "Task.") }

// structIn returns the struct that a type is, points to or lists, if it is one of the vocabulary.
func structIn(t reflect.Type) (reflect.Type, bool) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	return t, t.Kind() == reflect.Struct && t.PkgPath() == reflect.TypeFor[model.ServiceSpec]().PkgPath()
}

func leavesOf(t reflect.Type, prefix string) (out []leaf) {
	for f := range t.Fields() {
		if inner, ok := structIn(f.Type); ok {
			out = append(out, leavesOf(inner, prefix+f.Name+".")...)
		} else {
			out = append(out, leaf{prefix + f.Name, t})
		}
	}
	return out
}

var leaves = leavesOf(reflect.TypeFor[model.ServiceSpec](), "")

// reach returns the leaf in a spec. It creates the structs on the way.
func (l leaf) reach(s *model.ServiceSpec) reflect.Value {
	v := reflect.ValueOf(s).Elem()
	for name := range strings.SplitSeq(l.path, ".") {
		for v.Kind() != reflect.Struct {
			v = newElement(v)
		}
		v = v.FieldByName(name)
	}
	return v
}

// newElement gives a pointer or a slice one zero element, and returns it.
func newElement(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		return v.Elem()
	}
	v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	return v.Index(0)
}

// values returns the values of the leaf in v that are not zero. Each list on the way may have several.
func values(v reflect.Value, path []string) (out []any) {
	switch {
	case v.IsZero():
	case len(path) == 0:
		out = append(out, v.Interface())
	case v.Kind() == reflect.Pointer:
		out = values(v.Elem(), path)
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			out = append(out, values(v.Index(i), path)...)
		}
	default:
		out = values(v.FieldByName(path[0]), path[1:])
	}
	return out
}

func (l leaf) differs(a, b model.ServiceSpec) bool {
	path := strings.Split(l.path, ".")
	return !reflect.DeepEqual(values(reflect.ValueOf(a), path), values(reflect.ValueOf(b), path))
}

// fill gives v a value that is neither zero nor a default.
func fill(t *testing.T, v reflect.Value) {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[netip.Addr]():
		v.Set(reflect.ValueOf(netip.MustParseAddr("192.0.2.7")))
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("x")
	case kind == reflect.Int64: // a duration may be shown in seconds
		v.SetInt(7e9)
	case v.CanInt():
		v.SetInt(7)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(0.5)
	case kind == reflect.Pointer, kind == reflect.Slice:
		fill(t, newElement(v))
	case kind == reflect.Array:
		fill(t, v.Index(0))
	case kind == reflect.Map:
		key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(t, key)
		fill(t, element)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, element)
	default:
		t.Fatalf("fill in leaves_test.go needs a value for the type %s", v.Type())
	}
}

// exceptions are the fields that lack something, with the reasons. A path also stands for the fields below it.
type exceptions map[string]string

func (e exceptions) and(more exceptions) exceptions {
	all := maps.Clone(e)
	maps.Copy(all, more)
	return all
}

// check fails for a leaf that lacks something and is no exception, and for an exception that is not needed.
func (e exceptions) check(t *testing.T, leaves []leaf, has func(leaf) bool, lack string) {
	unused := maps.Clone(e)
	for _, l := range leaves {
		listed := ""
		for path := range e {
			if strings.HasPrefix(l.path+".", path+".") {
				listed = path
			}
		}
		delete(unused, listed)
		switch ok := has(l); {
		case !ok && e[listed] == "":
			t.Errorf("ServiceSpec.%s %s, or give a reason in %s", l.path, lack, listFile)
		case ok && listed != "":
			t.Errorf("ServiceSpec.%s needs no exception: remove %q from %s", l.path, listed, listFile)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(unused)) {
		t.Errorf("ServiceSpec.%s does not exist: remove it from %s", path, listFile)
	}
}
