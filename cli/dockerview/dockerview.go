// Package dockerview describes swarmnet's objects by the fields of Docker's Engine API, for scripts that were written
// for `docker inspect`. Durations are nanoseconds, as there. Fields without a counterpart are absent.
//
// The values of specs come from dockerspec, through pick. A value that is written out here differs from the API's,
// mostly because it also shows what Docker cannot express.
package dockerview

import (
	"reflect"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/docker/dockerspec"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// Object is a JSON object.
type Object = map[string]any

// Networks are the known networks by id.
type Networks map[swarmnet.NetworkID]swarmnet.Network

// name returns the name of a network, or its id if it is unknown.
func (ns Networks) name(id swarmnet.NetworkID) string {
	if n, ok := ns[id]; ok {
		return n.Spec.Name
	}
	return string(id)
}

func withMeta(m swarmnet.Meta, o Object) Object {
	o["Version"], o["CreatedAt"], o["UpdatedAt"] = Object{"Index": m.Updated}, m.CreatedAt, m.UpdatedAt
	return o
}

// stamp returns a time as text. The zero time is in the year 1, as in Docker.
func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// pick adds the named fields of a struct to own. Empty fields stay, so that templates find them.
func pick(from any, names string, own Object) Object {
	all := expand(reflect.ValueOf(from)).(Object)
	for name := range strings.FieldsSeq(names) {
		own[name] = all[name]
	}
	return own
}

// expand turns Docker's structs into objects, and nil pointers into zero values.
func expand(v reflect.Value) any {
	switch t := v.Type(); {
	case t == reflect.TypeFor[time.Duration]():
		return v.Int()
	case t.Kind() == reflect.Pointer && v.IsNil():
		return expand(reflect.Zero(t.Elem()))
	case t.Kind() == reflect.Pointer:
		return expand(v.Elem())
	case isRecord(t):
		o := Object{}
		for field, value := range v.Fields() {
			o[field.Name] = expand(value)
		}
		return o
	case t.Kind() == reflect.Slice && isRecord(t.Elem()):
		list := make([]Object, v.Len())
		for i := range list {
			list[i] = expand(v.Index(i)).(Object)
		}
		return list
	}
	return v.Interface()
}

// isRecord reports whether t is a struct with public fields, unlike an address.
func isRecord(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() > 0 && t.Field(0).IsExported()
}

// Network returns the fields of `docker network inspect`.
func Network(n swarmnet.Network) Object {
	s := n.Spec
	subnets := dockerspec.Subnets(n)
	return Object{
		"Id": n.ID, "Name": s.Name, "Created": stamp(n.Meta.CreatedAt), "Driver": s.Driver,
		"EnableIPv4": true, "EnableIPv6": s.IPv6, "Internal": s.Internal, "Attachable": s.Attachable,
		"Ingress": s.Ingress, "Options": dockerspec.NetworkOptions(n), "Labels": s.Labels,
		"ConfigOnly": s.ConfigOnly, "ConfigFrom": Object{"Network": s.ConfigFrom},
		"IPAM": Object{"Driver": "default", "Config": ordered.Map(subnets, func(s swarmnet.Subnet) Object {
			return Object{"Subnet": s.Prefix, "Gateway": s.Gateway, "IPRange": s.Range, "AuxiliaryAddresses": s.Aux}
		})},
	}
}

// Node returns the fields of `docker node inspect`. reachable only matters for a manager.
func Node(n swarmnet.Node, reachable bool) Object {
	d := n.Description
	reachability := "unreachable"
	if reachable {
		reachability = "reachable"
	}
	return withMeta(n.Meta, Object{
		"Description": Object{
			"Platform": Object{"OS": d.OS, "Architecture": dockerspec.Machine(d.Arch)},
			"Engine":   Object{"EngineVersion": d.Version},
		},
		"Status": Object{"Addr": dockerspec.NodeAddr(d)}, "ManagerStatus": Object{"Reachability": reachability},
	})
}
