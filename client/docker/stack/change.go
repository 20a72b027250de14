package stack

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/secrecy"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Action is what a deploy does to an object.
type Action string

const (
	Creation Action = "create"
	Update   Action = "update"
	Removal  Action = "remove"
	Building Action = "build"
	Move     Action = "move"
)

const kindService, kindNetwork, kindPort = "service", "network", "port"

// Change is the change of one object.
type Change struct {
	Action     Action
	Kind, Name string
	Fields     []Field `json:",omitempty"`
}

// Field is a setting that changes, named as in the output of inspect. An empty value is none. A secret one is
// model.Hidden.
type Field struct{ Field, Old, New string }

// differences returns the fields in which a service changes, or in which a new one differs from the defaults.
func (p *Plan) differences(s *service) []Field {
	was := model.DefaultServiceSpec()
	was.Name = s.Spec.Name
	if s.old != nil {
		was = s.old.Spec
	}
	was, next := p.forShow(was), p.forShow(s.Spec)
	fields, shownOld, shownNew := differences(flatten(was), flatten(next)), hidden(was), hidden(next)
	for i, f := range fields {
		if shownOld[f.Field].text != f.Old {
			fields[i].Old = model.Hidden
		}
		if shownNew[f.Field].text != f.New {
			fields[i].New = model.Hidden
		}
	}
	if len(fields) == 0 {
		return []Field{{"the order of a list", "old", "new"}}
	}
	return fields
}

// forShow returns a spec with the names of networks, and with short ids of versions.
func (p *Plan) forShow(s model.ServiceSpec) model.ServiceSpec {
	s.Networks, s.Task.Secrets = slices.Clone(s.Networks), slices.Clone(s.Task.Secrets)
	for i, a := range s.Networks {
		for _, n := range p.cluster.networks {
			if n.ID == a.Network {
				s.Networks[i].Network = model.NetworkID(n.Spec.Name)
			}
		}
	}
	for i, ref := range s.Task.Secrets {
		s.Task.Secrets[i].Version = model.SecretID(cmp.Or(model.ShortID(ref.Version), "new"))
	}
	return s
}

// hidden returns the fields of a spec without the values of variables and other secrets. Arguments stay.
func hidden(s model.ServiceSpec) map[string]setting {
	m := wire.ServiceSpecToProto(s)
	secrecy.HideValues(m)
	s, _ = wire.ServiceSpecFromProto(m) // after an error, more is hidden
	return flatten(s)
}

func differences(was, next map[string]setting) (out []Field) {
	all := maps.Clone(was)
	maps.Copy(all, next)
	for name := range all {
		if a, b := was[name], next[name]; a != b && (a.set || b.set) {
			out = append(out, Field{name, a.text, b.text})
		}
	}
	ordered.SortBy(out, func(f Field) string { return ordered.NaturalKey(f.Field) })
	return out
}

// setting is the value of one field. A zero value is not set, so it does not differ from a field that is absent.
type setting struct {
	text string
	set  bool
}

// flatten returns the fields of a value by their paths.
func flatten(v any) map[string]setting {
	out := map[string]setting{}
	addFields(out, "", reflect.ValueOf(v))
	return out
}

func addFields(out map[string]setting, path string, v reflect.Value) {
	texts, isTexts := v.Interface().([]string)
	switch {
	case v.IsZero() && !v.CanInt() && !v.CanUint() && v.Kind() != reflect.Bool, isTexts && len(texts) == 0:
	case path == "Task.Env":
		for _, e := range texts {
			name, value, _ := strings.Cut(e, "=")
			out[path+"["+name+"]"] = setting{strconv.Quote(value), true}
		}
	case isTexts:
		out[path] = setting{fmt.Sprintf("%q", texts), true}
	case v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct:
		addFields(out, path, v.Elem())
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			addFields(out, path+"["+itemName(v.Index(i).Interface(), i)+"]", v.Index(i))
		}
	case v.Kind() == reflect.Map:
		for k, item := range v.Seq2() {
			out[fmt.Sprintf("%s[%s]", path, k)] = setting{strconv.Quote(fmt.Sprint(item)), true}
		}
	case v.Kind() == reflect.Struct && v.Type().Field(0).IsExported():
		for f, item := range v.Fields() {
			addFields(out, strings.TrimPrefix(path+"."+f.Name, "."), item)
		}
	case strings.HasSuffix(path, ".Mode") && v.Type() == reflect.TypeFor[uint32]():
		out[path] = setting{fmt.Sprintf("%#o", v.Uint()), !v.IsZero()}
	default:
		out[path] = setting{fmt.Sprint(reflect.Indirect(v).Interface()), !v.IsZero()}
	}
}

// itemName returns a name for an item of a list. Unlike its index, that stays the same if an item is put before it.
func itemName(item any, index int) string {
	switch v := item.(type) {
	case model.Mount:
		return v.Target
	case model.SecretRef:
		return v.Target + v.Env
	case model.NetworkAttachment:
		return string(v.Network)
	}
	return strconv.Itoa(index)
}
