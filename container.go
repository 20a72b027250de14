package swarmnet

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// PullPolicy says when a node asks a registry for an image.
type PullPolicy uint8

const (
	PullMissing PullPolicy = iota // if the node lacks it
	PullAlways                    // for each new container, unless the node has the digest that is asked for
	PullNever
)

// PullingMessage begins the message of a task while its image is downloaded.
const PullingMessage = "pulling its image"

// Container has the settings of a task that runs in an image.
type Container struct {
	Image string // see ParseImage
	Pull  PullPolicy
	// Entrypoint replaces the image's entrypoint and arguments. A single empty text means that there is none.
	Entrypoint []string
	// Args replace the image's arguments. TaskSpec.Command stays empty, because an older node would run it on its host.
	Args     []string
	ReadOnly bool // the image's files cannot be changed
	Init     bool // process 1 is swarmnet's, and reaps ended processes

	Groups       []string   `json:",omitempty"` // further groups of the process, as NAME or GID
	Devices      []Device   `json:",omitempty"`
	ShmSizeBytes uint64     `json:",omitzero"` // of /dev/shm; 0: 64 MiB
	Log          LogLimits  `json:",omitzero"`
	Check        ImageCheck `json:",omitzero"`
}

// Device is a device of the node in a container.
type Device struct {
	Source, Target string
	Access         string // some of the letters r, w and m
}

// LogLimits bound the output that a node keeps of a task. A field that is 0 has its default.
type LogLimits struct {
	MaxSizeBytes uint64 // of one file
	MaxFiles     uint32
}

// ImageCheck has changes to the image's HEALTHCHECK, which applies if TaskSpec.Health is nil. A field that is 0 leaves
// the image's value, or else Docker's default.
type ImageCheck struct {
	Off                        bool
	Interval, Timeout          time.Duration
	Retries                    uint32
	StartPeriod, StartInterval time.Duration
}

// Image returns the image of a task, or "" if it has none.
func (t TaskSpec) Image() string {
	if t.Container == nil {
		return ""
	}
	return t.Container.Image
}

// runnable reports whether the task has a command or an image.
func (t TaskSpec) runnable() bool {
	return t.Container != nil || len(t.Command) > 0 && t.Command[0] != ""
}

func (t TaskSpec) validateContainer() error {
	c := t.Container
	switch {
	case c == nil && slices.ContainsFunc(t.Mounts, func(m Mount) bool { return m.Type == MountVolume }):
		return errors.New("a volume needs an image: a program of the node can use a bind mount")
	case c == nil:
		return nil
	case len(t.Command) > 0:
		return errors.New("a task with an image takes no command: set the arguments of its container")
	case c.Pull > PullNever:
		return fmt.Errorf("pull policy %s does not exist: missing, always and never do", c.Pull)
	}
	_, err := ParseImage(c.Image)
	return err
}

// ValidateVolumeName returns an error unless name can be the name of a volume.
func ValidateVolumeName(name string) error {
	if !spelled(name, letters+digits, "_.-", 255) {
		return fmt.Errorf("%q is not the name of a volume: a letter or digit is wanted, then also _ . and -", name)
	}
	return nil
}

// ImageRef is the name of an image. It has a tag, a digest or both. The digest takes precedence.
type ImageRef struct{ Registry, Path, Tag, Digest string }

const (
	defaultRegistry = "docker.io"
	digits          = "0123456789"
	lowerCase       = "abcdefghijklmnopqrstuvwxyz"
	letters         = lowerCase + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

// spelled reports whether s has 1 to most characters of the two sets, and begins with one of the first.
func spelled(s, first, also string, most int) bool {
	return s != "" && len(s) <= most && strings.Contains(first, s[:1]) && strings.Trim(s, first+also) == ""
}

// ParseImage parses [REGISTRY/]PATH[:TAG][@DIGEST] with Docker's defaults: nginx is docker.io/library/nginx:latest.
func ParseImage(s string) (ImageRef, error) {
	bad := func(why string) (ImageRef, error) {
		return ImageRef{}, fmt.Errorf("%q is not the name of an image: %s", s, why)
	}
	name, digest, pinned := strings.Cut(s, "@")
	sum, sha := strings.CutPrefix(digest, "sha256:")
	if pinned && (!sha || len(sum) != 64 || strings.Trim(sum, digits+"abcdef") != "") {
		return bad("a digest is sha256: and 64 hexadecimal digits")
	}
	r := ImageRef{Registry: defaultRegistry, Digest: digest}
	if host, rest, ok := strings.Cut(name, "/"); ok && (strings.ContainsAny(host, ".:") || host == "localhost") {
		if !spelled(host, letters+digits+"[", ".-:]", 255) || strings.HasSuffix(host, ":") {
			return bad("a registry is HOST or HOST:PORT")
		}
		if name = rest; host != "index."+defaultRegistry {
			r.Registry = host
		}
	}
	var tagged bool
	if r.Path, r.Tag, tagged = strings.Cut(name, ":"); tagged && !spelled(r.Tag, letters+digits+"_", ".-", 128) {
		return bad("a tag has up to 128 letters, digits, _ . and -")
	}
	if r.Registry == defaultRegistry && !strings.Contains(r.Path, "/") {
		r.Path = "library/" + r.Path
	}
	for part := range strings.SplitSeq(r.Path, "/") {
		if !spelled(part, lowerCase+digits, "_.-", 255) || len(r.Path) > 255 {
			return bad("[REGISTRY/]NAME[:TAG] is wanted, with the name in lower case")
		}
	}
	if !pinned {
		r.Tag = cmp.Or(r.Tag, "latest")
	}
	return r, nil
}

// Repository returns the shortest form of the name, without tag and digest.
func (r ImageRef) Repository() string {
	first, rest, _ := strings.Cut(r.Path, "/")
	switch {
	case r.Registry != defaultRegistry || strings.Contains(first, ".") || first == "localhost":
		return r.Registry + "/" + r.Path
	case first == "library" && !strings.Contains(rest, "/"):
		return rest
	}
	return r.Path
}

// String returns the shortest form that ParseImage reads as r.
func (r ImageRef) String() string { return r.Repository() + r.version() }

// Full returns the form with the registry.
func (r ImageRef) Full() string { return r.Registry + "/" + r.Path + r.version() }

// Short is like String, but leaves out the digest if there is a tag.
func (r ImageRef) Short() string {
	if r.Tag != "" {
		r.Digest = ""
	}
	return r.String()
}

func (r ImageRef) version() string {
	return strings.TrimSuffix(":"+r.Tag, ":") + strings.TrimSuffix("@"+r.Digest, "@")
}
