// Package dockerspec translates between Docker's spec of a service and swarmnet's. It does no I/O.
package dockerspec

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/model"
)

// Note is about one field of Docker's spec. As an error, it is the reason why the spec is refused.
type Note struct {
	Field string // such as TaskTemplate.ContainerSpec.Mounts[1].Type
	Text  string
}

func (n *Note) Error() string { return n.Text }

// FromDocker returns swarmnet's spec for Docker's, and notes on what has no effect. old is the service's present spec,
// or the zero value. The result keeps what Docker cannot say of old. Its networks are not resolved, and it is not
// validated.
func FromDocker(d swarm.ServiceSpec, old model.ServiceSpec) (model.ServiceSpec, []Note, error) {
	r := reader{onHost: old.Name != "" && old.Task.Container == nil}
	if old.Name != "" {
		stored := r
		stored.service(ToDocker(old))
		r.tolerated = stored.lacked
	}
	spec := r.service(d)
	if r.refusal == nil && old.Name != "" {
		keepAddresses(spec.Networks, d.TaskTemplate.Networks, old.Networks)
		spec = merge(spec, old)
	}
	r.applyLabels(&spec, d, old)
	if r.refusal != nil {
		return model.ServiceSpec{}, r.notes, r.refusal
	}
	return spec, r.notes, nil
}

// merge returns spec, with the values of old wherever Docker sees no difference.
func merge(spec, old model.ServiceSpec) model.ServiceSpec {
	seen := (&reader{onHost: old.Task.Container == nil}).service(ToDocker(old))
	spec.Ports = keepElements(spec.Ports, seen.Ports, old.Ports, samePort)
	spec.Ports = privateports.Keep(spec.Ports, old.Ports)
	for i, p := range spec.Ports { // a port with another target must not open on all addresses
		for _, q := range old.Ports {
			if q.Published == 0 || p.HostIP.IsValid() || p.Mode != q.Mode || !p.Clashes(q) {
				continue
			}
			kept := p
			kept.HostIP, kept.OneFamily = q.HostIP, q.OneFamily
			isTaken := slices.Contains(spec.Ports, kept) // by the port with this number on another address
			spec.Ports[i] = kept
			if !isTaken {
				break
			}
		}
	}
	spec.Task.Mounts = keepElements(spec.Task.Mounts, seen.Task.Mounts, old.Task.Mounts, sameMount)
	if reflect.DeepEqual(spec.Task.Secrets, seen.Task.Secrets) {
		spec.Task.Secrets = old.Task.Secrets
	} else {
		for _, r := range old.Task.Secrets {
			if r.Env != "" {
				spec.Task.Secrets = append(spec.Task.Secrets, r)
			}
		}
	}
	if spec.Task.Container != nil && spec.Task.Container.Check.Off && old.Task.Health != nil {
		seen.Task.Health = old.Task.Health // this also ends a check that Docker cannot show
	}
	keep(reflect.ValueOf(&spec).Elem(), reflect.ValueOf(seen), reflect.ValueOf(old))
	return spec
}

// keep sets each part of v that is equal in seen to that of old.
func keep(v, seen, old reflect.Value) {
	switch {
	case reflect.DeepEqual(v.Interface(), seen.Interface()):
		v.Set(old)
	case v.Type() == reflect.TypeFor[*model.Container]() && !v.IsNil() && !seen.IsNil() && !old.IsNil():
		keep(v.Elem(), seen.Elem(), old.Elem())
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			keep(v.Field(i), seen.Field(i), old.Field(i))
		}
	}
}

// keepElements is keep for the elements of a list, in any order. seen has an element for each of old. same recognises
// an element that the client has changed.
func keepElements[T any](list, seen, old []T, same func(a, b T) bool) []T {
	used := make([]bool, len(seen))
	done := make([]bool, len(list))
	equal := func(a, b T) bool { return reflect.DeepEqual(a, b) }
	for _, matches := range []func(a, b T) bool{equal, same} {
		for i := range list {
			for j := 0; !done[i] && j < min(len(seen), len(old)); j++ {
				if !used[j] && matches(list[i], seen[j]) {
					keep(reflect.ValueOf(&list[i]).Elem(), reflect.ValueOf(seen[j]), reflect.ValueOf(old[j]))
					done[i] = true
					used[j] = true
				}
			}
		}
	}
	return list
}

func samePort(a, b model.PortSpec) bool {
	return a.Mode == b.Mode && a.Protocol == b.Protocol && a.Target == b.Target
}

func sameMount(a, b model.Mount) bool {
	return a.Type == b.Type && a.Source == b.Source && a.Target == b.Target
}

// reader translates one spec. It goes on after a refusal, and keeps the first.
type reader struct {
	onHost  bool // the service has no image so far
	notes   []Note
	refusal error
	lacked  []Note // all settings that swarmnet lacks
	// tolerated has those that an earlier release has stored. Clients write them back with each update.
	tolerated []Note
}

func (r *reader) refuse(field, format string, args ...any) {
	if r.refusal == nil {
		r.refusal = &Note{field, fmt.Sprintf(format, args...)}
	}
}

func (r *reader) check(field string, err error) {
	if err != nil {
		r.refuse(field, "%v", err)
	}
}

// lacks refuses a setting if it is given.
func (r *reader) lacks(given bool, field, what string) {
	if !given {
		return
	}
	n := Note{field, "swarmnet has no " + what}
	r.lacked = append(r.lacked, n)
	if slices.Contains(r.tolerated, n) {
		r.notes = append(r.notes, n)
		return
	}
	r.refuse(field, "%s", n.Text)
}

// passes notes that a setting has no effect, if it is given. It is for those that only grant or tune something.
func (r *reader) passes(given bool, field, what string) {
	if given {
		r.notes = append(r.notes, Note{field, what + " has no effect"})
	}
}

// named returns the value of an enumeration by its name. The empty name gives the zero value.
func named[T any](r *reader, field, name string, parse func(string) (T, error)) (v T) {
	if name != "" {
		var err error
		v, err = parse(name)
		r.check(field, err)
	}
	return v
}

type integer interface {
	~int | ~int64 | ~uint16 | ~uint32 | ~uint64
}

// number converts a number that must not be negative.
func number[To, From integer](r *reader, field string, n From) To {
	if n < 0 || To(n) < 0 || From(To(n)) != n {
		r.refuse(field, "the number %d is not possible here", n)
	}
	return To(n)
}

// or returns *p, or else a default.
func or[T any](p *T, otherwise T) T {
	if p == nil {
		return otherwise
	}
	return *p
}

func value[T any](p *T) (v T) { return or(p, v) }

// pidsToDocker is the inverse of model.PidsLimit. Docker shows no limit as 0, but a copy would then get the default.
func pidsToDocker(l model.Limits) int64 {
	if l.Pids == model.UnlimitedPids {
		return -1
	}
	return int64(l.Pids)
}

// unlessZero returns a pointer to v, or nil for the zero value.
func unlessZero[T any](v T) *T {
	if reflect.ValueOf(v).IsZero() {
		return nil
	}
	return &v
}

// each converts a list. Like texts and labels, it returns nil for an empty one, as the stored form does.
func each[From, To any](list []From, f func(From) To) (out []To) {
	for _, v := range list {
		out = append(out, f(v))
	}
	return out
}

// eachAt is each with the path of every element.
func eachAt[From, To any](field string, list []From, f func(field string, v From) To) (out []To) {
	for i, v := range list {
		out = append(out, f(fmt.Sprintf("%s[%d]", field, i), v))
	}
	return out
}

func texts[T any](list []T) []T { return append([]T(nil), list...) }

func labels(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	return maps.Clone(m)
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
