// Package stackscope has the rules for the holder of a certificate for stacks: which objects it controls, and which
// settings their specs may have. docs/operate/stack-certificates.md explains them.
//
// An object belongs to a stack by its name, because the holder chooses the labels. What a service uses must belong to
// the same stack as the service, so one preview cannot use the secrets of another.
package stackscope

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Holder is a caller with a certificate for stacks. Its methods return nil, or a refusal for that caller.
type Holder struct {
	Name string // in its certificate
	model.StackScope
}

// Cluster is the state in which a spec is checked.
type Cluster interface {
	Cluster() (model.Cluster, bool)
	Network(model.NetworkID) (model.Network, bool)
	ServiceByName(string) (model.Service, bool)
}

// CheckOwn refuses an object outside the holder's stacks.
func (h Holder) CheckOwn(kind, name string) error {
	if h.Owns(name) {
		return nil
	}
	stacks := strings.Join(h.Stacks, ", ")
	if stack := model.StackOfName(name); stack != "" {
		return fmt.Errorf("%s %s belongs to stack %s, and the certificate %s is only for %s", kind, name, stack, h.Name, stacks)
	}
	return fmt.Errorf("%s %s belongs to no stack, and the certificate %s is only for %s: expected a name such as STACK_%[2]s",
		kind, name, h.Name, stacks)
}

// Has reports whether the holder has a grant.
func (h Holder) Has(g model.Grant) bool { return slices.Contains(h.Allow, g) }

// CheckPath refuses a path of the nodes that the holder may not bind.
func (h Holder) CheckPath(path string) error {
	return subject{Holder: h, kind: "a", name: "service"}.require(model.GrantBind.Of(path), "bind "+path)
}

// CheckNetwork checks the name and the settings of a network.
func (h Holder) CheckNetwork(spec model.NetworkSpec) error {
	s := subject{h, "network", spec.Name}
	if err := s.checkObject(spec, spec.Labels); err != nil {
		return err
	}
	if spec.Driver != model.DriverOverlay {
		return s.refuse("have the driver " + spec.Driver)
	}
	for option := range spec.Options {
		if option != model.OptionMTU {
			return s.refuse("have the option " + option)
		}
	}
	return nil
}

// CheckSecret checks the name and the labels of a secret or a config.
func (h Holder) CheckSecret(secret model.Secret) error {
	return subject{h, secret.Kind.String(), secret.Name}.checkObject(nil, secret.Labels)
}

// subject is the object that is being checked.
type subject struct {
	Holder
	kind, name string
}

func (s subject) stack() string { return model.StackOfName(s.name) }

func (s subject) isInSameStack(name string) bool { return model.StackOfName(name) == s.stack() }

// refuse returns the refusal of something that no grant allows.
func (s subject) refuse(action string) error {
	return fmt.Errorf("%s %s may not %s with the certificate %s: that needs the role operator", s.kind, s.name, action, s.Name)
}

func (s subject) lacks(g model.Grant, action string) error {
	return fmt.Errorf("%s %s may not %s: the certificate %s lacks `--allow %s`", s.kind, s.name, action, s.Name, g)
}

func (s subject) require(g model.Grant, action string) error {
	if s.Has(g) {
		return nil
	}
	return s.lacks(g, action)
}

// checkUse refuses an object that is neither in the subject's stack nor granted.
func (s subject) checkUse(kind model.GrantKind, name string) error {
	if s.isInSameStack(name) {
		return nil
	}
	return s.require(kind.Of(name), fmt.Sprintf("use %s %s", kind, name))
}

// checkObject makes the checks that all kinds of objects need. spec may be nil.
func (s subject) checkObject(spec any, labels map[string]string) error {
	if err := s.CheckOwn(s.kind, s.name); err != nil {
		return err
	}
	if err := s.checkFields(spec); err != nil {
		return err
	}
	return s.checkLabels(labels)
}
