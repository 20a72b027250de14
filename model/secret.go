package model

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"time"
)

// These limits are Docker's. They are in bytes.
const (
	MaxSecretSize = 500 << 10
	MaxConfigSize = 1000 << 10
)

// SecretLevel is the feature level of secrets, configs and logins.
const SecretLevel = 4

// SecretsDir has the files of a task's secrets, unless they have other targets. ConfigsDir is the same for the configs
// of a program of the host, which cannot have a file in /.
const (
	SecretsDir = "/run/secrets"
	ConfigsDir = "/run/configs"
)

const (
	maxSecretName = 255
	maxSecretRefs = 512
)

// SecretID identifies one version of a secret, a config or a login.
type SecretID string

// SecretKind distinguishes the contents that the managers keep for tasks. Each kind has names of its own.
type SecretKind uint8

const (
	KindSecret SecretKind = iota // nobody but its tasks can read it
	KindConfig                   // users can read it, too
	KindLogin                    // lets nodes pull images from a registry
)

// MaxSize returns the maximum size of one version in bytes.
func (k SecretKind) MaxSize() int {
	if k == KindConfig {
		return MaxConfigSize
	}
	return MaxSecretSize
}

// Secret is a secret, a config or a login, with the versions of its content.
type Secret struct {
	ID SecretID // that of its first version
	Meta
	Kind   SecretKind
	Name   string // for a login: LoginName
	Labels map[string]string
	// Versions has the newest last. The others stay while a spec, a previous spec or a live task names them.
	Versions []SecretVersion
}

// SecretVersion is one content of a Secret. It never changes.
type SecretVersion struct {
	ID        SecretID
	CreatedAt time.Time
	Data      []byte `json:",omitempty"`
	Templated bool   // Data is a Go template, which the node of each task executes
}

// Newest returns the newest version, or the zero value if there is none.
func (s Secret) Newest() (v SecretVersion) {
	if len(s.Versions) > 0 {
		v = s.Versions[len(s.Versions)-1]
	}
	return v
}

// Version returns the version with an id.
func (s Secret) Version(id SecretID) (SecretVersion, bool) {
	i := slices.IndexFunc(s.Versions, func(v SecretVersion) bool { return v.ID == id })
	if i < 0 {
		return SecretVersion{}, false
	}
	return s.Versions[i], true
}

// Size returns the size of all versions in bytes.
func (s Secret) Size() (n int) {
	for _, v := range s.Versions {
		n += len(v.Data)
	}
	return n
}

func (s Secret) String() string {
	return fmt.Sprintf("%s %s version=%s", s.Kind, s.Name, ShortID(s.Newest().ID))
}

// String keeps the content out of formatted texts.
func (v SecretVersion) String() string { return string(v.ID) }

// Validate checks the object without knowledge of others.
func (s Secret) Validate() error {
	for _, v := range s.Versions {
		switch most := s.Kind.MaxSize(); {
		case len(v.Data) == 0:
			return fmt.Errorf("%s %s is empty: expected at least 1 byte", s.Kind, s.Name)
		case len(v.Data) > most:
			return fmt.Errorf("%s %s is too large: at most %d KiB are possible", s.Kind, s.Name, most>>10)
		}
	}
	if s.Kind == KindLogin {
		return nil
	}
	return cmp.Or(checkName(s.Kind.String(), s.Name, maxSecretName, true), checkLabels(s.Labels))
}

// SecretRef gives a task one version of a secret or a config, as a file or as a variable.
type SecretRef struct {
	Kind SecretKind
	Name string
	// Version is set by the managers. In a request, empty means the newest.
	Version SecretID
	// Exactly one of Target and Env is set.
	Target   string // absolute path of the file
	Env      string // name of the variable
	UID, GID uint32
	Mode     uint32 // permissions of the file, as in chmod(2)
}

// Names reports whether the reference is to a version of s.
func (r SecretRef) Names(s Secret) bool { return r.Kind == s.Kind && r.Name == s.Name }

// Validate checks the reference without knowledge of other objects.
func (r SecretRef) Validate() error {
	if r.Kind > KindConfig {
		return errors.New("a task gets secrets and configs, and no login")
	}
	if err := checkName(r.Kind.String(), r.Name, maxSecretName, true); err != nil {
		return err
	}
	var why string
	switch {
	case (r.Target == "") == (r.Env == ""):
		why = "needs either a target or a variable"
	case r.Env != "" && (r.UID != 0 || r.GID != 0 || r.Mode != 0):
		why = "is a variable, which has no uid, gid or mode"
	case strings.ContainsAny(r.Env, "=\x00"):
		why = fmt.Sprintf("cannot be the variable %q: expected a name such as PASSWORD", r.Env)
	case r.Target != "" && (Mount{Type: MountBind, Source: "/", Target: r.Target}).Validate() != nil,
		r.Target == SecretsDir, r.Target == ConfigsDir:
		why = fmt.Sprintf("cannot have the target %q: expected the absolute path of a file", r.Target)
	case r.Mode > 0o777:
		why = fmt.Sprintf("cannot have the mode %o: the highest is 777", r.Mode)
	case max(r.UID, r.GID) == math.MaxUint32:
		why = "cannot have the uid or gid 4294967295"
	default:
		return nil
	}
	return fmt.Errorf("%s %s %s", r.Kind, r.Name, why)
}

// validateSecrets checks the task's secrets and configs, also against its mounts and its environment.
func (t TaskSpec) validateSecrets() error {
	if len(t.Secrets) > maxSecretRefs {
		return fmt.Errorf("%d secrets and configs are too many: at most %d are possible", len(t.Secrets), maxSecretRefs)
	}
	places := map[string]SecretRef{} // by target, or by "NAME="
	for _, r := range t.Secrets {
		if err := r.Validate(); err != nil {
			return err
		}
		place := cmp.Or(r.Target, r.Env+"=")
		if other, ok := places[place]; ok {
			return fmt.Errorf("%s would have both %s %s and %s %s: give one of them another place",
				cmp.Or(r.Target, r.Env), other.Kind, other.Name, r.Kind, r.Name)
		}
		places[place] = r
	}
	for _, e := range t.Env {
		if r, ok := places[e[:strings.IndexByte(e, '=')+1]]; ok {
			return fmt.Errorf("variable %s has both a value and %s %s: remove one of them", r.Env, r.Kind, r.Name)
		}
	}
	for _, m := range t.Mounts {
		if r, ok := places[m.Target]; ok {
			return fmt.Errorf("%s is the target of a mount and of %s %s", m.Target, r.Kind, r.Name)
		}
	}
	for _, r := range t.Secrets {
		for dir := path.Dir(r.Target); len(dir) > 1; dir = path.Dir(dir) {
			if file, ok := places[dir]; ok {
				return fmt.Errorf("target %s lies below the file of %s %s", r.Target, file.Kind, file.Name)
			}
		}
	}
	return nil
}

// Login has a user's credentials for one registry. The zero value is no login.
type Login struct {
	Registry           string // as in ImageRef
	Username, Password string
	IdentityToken      string // in place of the two above
}

// LoginName returns the name under which the managers keep a service's login for a registry.
func LoginName(service ServiceID, registry string) string { return string(service) + "/" + registry }

// LoginName returns the name of the login with which the task's image is pulled, or "" if it has no image.
func (t Task) LoginName() string {
	ref, err := ParseStoredImage(t.Spec.Image())
	if err != nil {
		return ""
	}
	return LoginName(t.Origin(), ref.Registry)
}
