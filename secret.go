package swarmnet

// SecretID identifies one version of a secret, a config or a login.
type SecretID string

// SecretKind distinguishes the contents that the managers keep for tasks. Each kind has names of its own.
type SecretKind uint8

const (
	KindSecret SecretKind = iota // nobody but its tasks can read it
	KindConfig                   // users can read it, too
	KindLogin                    // lets nodes pull images from a registry
)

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

// Login has a user's credentials for one registry. The zero value is no login.
type Login struct {
	Registry           string // as in ImageRef
	Username, Password string
	IdentityToken      string // in place of the two above
}
