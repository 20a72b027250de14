package controlapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/stackscope"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A certificate for the stack shop controls all that is named shop_…. So it cannot exist together with another stack
// that has such a name, as shop_a has. Whichever comes second is refused.

// namedObject is a service, network, secret, config or volume.
type namedObject struct {
	kind, name string
	stack      string // that it was created for, or ""
}

func (o namedObject) String() string { return o.kind + " " + o.name }

// isMisnamed reports whether the object's name gives it to another stack than its own.
func (o namedObject) isMisnamed() bool { return o.stack != "" && o.stack != model.StackOfName(o.name) }

func named(kind, name string, labels map[string]string) namedObject {
	return namedObject{kind, name, labels[stackscope.LabelStack]}
}

// objectsOfService returns a service, and the volumes that it creates.
func objectsOfService(spec model.ServiceSpec) []namedObject {
	objects := []namedObject{named("service", spec.Name, spec.Labels)}
	for _, m := range spec.Task.Mounts {
		switch {
		case m.Anonymous() && model.StackOfName(spec.Name) == "": // its name begins with that of the service
			objects = append(objects, namedObject{"volume", m.Source, "of service " + spec.Name})
		case m.Volume != nil:
			objects = append(objects, named("volume", m.Source, m.Volume.Labels))
		}
	}
	return objects
}

// objectsOf returns the objects that a command names.
func objectsOf(cmd state.Command) []namedObject {
	switch c := cmd.(type) {
	case state.CreateService:
		return objectsOfService(c.Service.Spec)
	case state.UpdateService:
		return objectsOfService(c.Spec)
	case state.CreateNetwork:
		return []namedObject{named("network", c.Network.Spec.Name, c.Network.Spec.Labels)}
	case state.UpdateNetwork:
		return []namedObject{named("network", c.Spec.Name, c.Spec.Labels)}
	case state.PutSecret:
		return []namedObject{named(c.Secret.Kind.String(), c.Secret.Name, c.Secret.Labels)}
	}
	return nil
}

// checkNamesAreFree refuses a command whose object would belong to the holder of a certificate for another stack.
func checkNamesAreFree(v *state.State, cmd state.Command) error {
	for _, o := range objectsOf(cmd) {
		if !o.isMisnamed() {
			continue
		}
		for c := range v.AdminCerts() {
			if c.Scope != nil && c.Scope.Owns(o.name) && !c.Revoked && time.Now().Before(c.Expires) {
				return status.Errorf(codes.FailedPrecondition, "%s would belong to the holder of the certificate %s, "+
					"who controls all that is named %s_…: choose another name, or declare it as external",
					o, c.Name, model.StackOfName(o.name))
			}
		}
	}
	return nil
}

// ReviewScope refuses the scope of a new certificate if it includes an object of another stack. Otherwise it tells the
// admin what the holder will control.
func ReviewScope(v *state.State, scope model.StackScope) (notes []string, _ error) {
	var objects []namedObject
	for s := range v.Shared().Services() {
		if !s.Spec.IsRun() {
			objects = append(objects, objectsOfService(s.Spec)...)
		}
	}
	for n := range v.Shared().Networks() {
		objects = append(objects, named("network", n.Spec.Name, n.Spec.Labels))
	}
	for s := range v.Secrets() {
		if s.Kind != model.KindLogin {
			objects = append(objects, named(s.Kind.String(), s.Name, s.Labels))
		}
	}
	for c := range v.Shared().Volumes() {
		objects = append(objects, namedObject{kind: "volume", name: c.Name})
	}
	stacks, inStack, others := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, o := range objects {
		switch {
		case !scope.Owns(o.name):
		case o.isMisnamed():
			return nil, status.Errorf(codes.FailedPrecondition, "a certificate for stack %s would control %s, "+
				"which belongs to the stack %s: rename one of the two", model.StackOfName(o.name), o, o.stack)
		case o.stack != "":
			stacks[o.stack], inStack[o.String()] = true, true
		case !inStack[o.String()]:
			others[o.String()] = true
		}
	}
	notes = []string{"no deployed stack matches yet"}
	if len(stacks) > 0 {
		notes[0] = "the holder controls these deployed stacks: " + strings.Join(slices.Sorted(maps.Keys(stacks)), ", ")
	}
	if len(others) > 0 {
		notes = append(notes, fmt.Sprintf("by their names, it also controls %s", strings.Join(slices.Sorted(maps.Keys(others)), ", ")))
	}
	return notes, nil
}
