package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/model"
)

// Secrets iterates over all secrets, configs and logins by id.
func (s *State) Secrets() iter.Seq[model.Secret] { return values(&s.secrets) }

// SecretByName returns the secret of a kind with a name.
func (s *State) SecretByName(k model.SecretKind, name string) (model.Secret, bool) {
	id, _ := s.index[bySecretName].get(secretKey(k, name))
	return value(&s.secrets, id)
}

// FindSecret returns the secret of a kind that ref refers to.
func (s *State) FindSecret(k model.SecretKind, ref string) (model.Secret, *Rejection) {
	if v, ok := s.SecretByName(k, ref); ok {
		return v, nil
	}
	var ofKind table[*item[model.Secret]]
	for id, it := range s.secrets.prefix(ref) {
		if it.v.Kind == k && len(ref) >= refs.MinIDPrefix {
			ofKind.set(id, it)
		}
	}
	noneByName := seqIf(model.Secret{}, false) // the name was tried above
	return findByRef(&ofKind, k.String(), ref, noneByName, func(v model.Secret) string { return v.Name })
}

// LoginOf returns the login with which a task's image is pulled, if its service has one.
func (s *State) LoginOf(t model.Task) (model.Secret, bool) {
	service := t.Origin()
	if !s.index[bySecretName].hasPrefix(loginKeyPrefix(service)) { // most have none, which saves parsing the image
		return model.Secret{}, false
	}
	return s.SecretByName(model.KindLogin, t.LoginName())
}

func (s *State) hasLogin(t model.Task) bool {
	_, ok := s.LoginOf(t)
	return ok
}

// logins iterates over the index entries of a service's logins. Their values are the ids.
func (s *State) logins(id model.ServiceID) iter.Seq2[string, string] {
	return s.index[bySecretName].prefix(loginKeyPrefix(id))
}

// loginKeyPrefix returns the beginning of the index keys of a service's logins, which is a key without its registry.
func loginKeyPrefix(id model.ServiceID) string {
	return secretKey(model.KindLogin, model.LoginName(id, ""))
}

// SecretUsers has the names of the services that use a secret, by the way in which they do.
type SecretUsers struct {
	Specs, Previous []string
	Tasks           []string // with a task that has not ended
}

// UsersOf returns the users of a secret, sorted. The specs of services that are being removed do not count.
func (s *State) UsersOf(secret model.Secret) (u SecretUsers) {
	addIfUser := func(names *[]string, name string, t *model.TaskSpec) {
		if !slices.ContainsFunc(t.Secrets, func(r model.SecretRef) bool { return r.Names(secret) }) {
			return
		}
		if i, known := slices.BinarySearch(*names, name); !known {
			*names = slices.Insert(*names, i, name)
		}
	}
	for v := range s.Shared().Services() {
		if v.Removing {
			continue
		}
		addIfUser(&u.Specs, v.Spec.Name, &v.Spec.Task)
		if v.Previous != nil {
			addIfUser(&u.Previous, v.Spec.Name, &v.Previous.Task)
		}
	}
	for t := range s.Shared().Tasks() {
		if !t.Status.State.Terminal() {
			addIfUser(&u.Tasks, t.ServiceName, &t.Spec)
		}
	}
	return u
}

// HasLabel reports whether labels has one of wanted, which are in the form KEY or KEY=VALUE.
func HasLabel(labels map[string]string, wanted []string) bool {
	return slices.ContainsFunc(wanted, func(w string) bool {
		k, v, hasValue := strings.Cut(w, "=")
		got, ok := labels[k]
		return ok && (!hasValue || got == v)
	})
}
