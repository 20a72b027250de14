package model

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/distribution/reference"
)

// PullPolicy says when a node asks a registry for an image.
type PullPolicy uint8

const (
	PullMissing PullPolicy = iota // if the node lacks it
	PullAlways                    // for each new container, unless the node has the digest that is asked for
	PullNever
)

// ContainerLevel is the feature level from which tasks of services have unnamed volumes and the checks of their images.
const ContainerLevel = 4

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
	// NoLog discards the output, as Docker's log driver none does. Attached clients still get it.
	NoLog bool `json:",omitzero"`

	// PullChosen means that the user has asked for PullMissing. Otherwise a node checks a tag before each task of a
	// service.
	PullChosen bool `json:",omitzero"`
	// UnsetEnv has the names of the image's variables that the container does not get.
	UnsetEnv []string `json:",omitempty"`

	HostAccess HostAccess `json:",omitzero"`
	// CDIDevices are names such as nvidia.com/gpu=all. Tasks are placed on nodes that offer them all, and share them.
	CDIDevices []string `json:",omitempty"`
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
	case c == nil && slices.ContainsFunc(t.Mounts, func(m Mount) bool { return m.Propagation != "" || m.CreateSource }):
		return errors.New("a bind mount needs an image to have a propagation, or to create its source")
	case c == nil:
		return nil
	case len(t.Command) > 0:
		return errors.New("a task with an image takes no command: set the arguments of its container")
	case c.Pull > PullNever:
		return fmt.Errorf("pull policy %s does not exist: missing, always and never do", c.Pull)
	}
	for _, name := range c.UnsetEnv {
		if name == "" || strings.ContainsAny(name, "=\x00") {
			return fmt.Errorf("%q cannot be unset: expected the name of a variable", name)
		}
	}
	return cmp.Or(validateGroups(c.Groups), validateDevices(c.Devices), c.Log.Validate(), c.Check.validate(),
		validateShmSize(c.ShmSizeBytes), t.validateHostAccess())
}

const (
	maxGroups   = 1024
	maxDevices  = 1024
	maxLogFiles = 1000
)

func validateShmSize(bytes uint64) error {
	if bytes > maxMemory {
		return errors.New("more than 1 EiB of shared memory is not possible")
	}
	return nil
}

func validateGroups(all []string) error {
	if len(all) > maxGroups {
		return fmt.Errorf("%d groups are too many: at most %d are possible", len(all), maxGroups)
	}
	for _, g := range all {
		if g == "" || len(g) > 255 || strings.ContainsAny(g, ":,") || strings.ContainsFunc(g, unicode.IsControl) {
			return fmt.Errorf("group %q is not possible: expected one name or number", g)
		}
	}
	return nil
}

// Validate checks the device without knowledge of a node's files.
func (d Device) Validate() error {
	switch {
	case !plainPath(d.Source) || d.Source == "/":
		return fmt.Errorf("device %q is not possible: expected an absolute path such as /dev/fuse", d.Source)
	case !plainPath(d.Target) || d.Target == "/":
		return fmt.Errorf("device %s cannot be at %q: expected an absolute path", d.Source, d.Target)
	case !spelled(d.Access, "rwm", "", 3):
		return fmt.Errorf("access %q to device %s is not possible: expected some of r, w and m", d.Access, d.Source)
	}
	return nil
}

func validateDevices(all []Device) error {
	if len(all) > maxDevices {
		return fmt.Errorf("%d devices are too many: at most %d are possible", len(all), maxDevices)
	}
	for i, d := range all {
		if err := d.Validate(); err != nil {
			return err
		}
		if slices.ContainsFunc(all[:i], func(o Device) bool { return o.Target == d.Target }) {
			return fmt.Errorf("%s is the target of two devices", d.Target)
		}
	}
	return nil
}

// Validate checks the limits.
func (l LogLimits) Validate() error {
	switch {
	case l.MaxFiles > maxLogFiles:
		return fmt.Errorf("%d log files are too many: at most %d are possible", l.MaxFiles, maxLogFiles)
	case l.MaxSizeBytes > 1<<40:
		return errors.New("a log file of more than 1 TiB is not possible")
	}
	return nil
}

func (c ImageCheck) validate() error {
	if min(c.Interval, c.Timeout, c.StartPeriod, c.StartInterval) < 0 {
		return errNegativeCheck
	}
	return nil
}

// ValidateVolumeName returns an error unless name can be the name of a volume.
func ValidateVolumeName(name string) error {
	if !spelled(name, letters+digits, "_.-", 255) {
		return fmt.Errorf("%q is not the name of a volume: expected a letter or digit, then also _ . and -", name)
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

// ParseImage parses [REGISTRY/]PATH[:TAG][@DIGEST] as Docker does: nginx is docker.io/library/nginx:latest.
func ParseImage(s string) (ImageRef, error) {
	bad := func(why string) (ImageRef, error) {
		return ImageRef{}, fmt.Errorf("%q is not the name of an image: %s", s, why)
	}
	_, digest, pinned := strings.Cut(s, "@")
	name, err := reference.ParseNormalizedNamed(s)
	switch {
	case pinned && !isSHA256(digest):
		return bad("a digest is sha256: and 64 hexadecimal digits")
	case isSHA256("sha256:" + s):
		return bad("it is an id: write NAME@sha256:ID")
	case err != nil || reference.Domain(name) == "": // the library takes a_b.example/c for a path without a registry
		return bad("expected [REGISTRY/]NAME[:TAG], with the name in lower case, and . _ - only between its letters and digits")
	}
	r := ImageRef{Registry: reference.Domain(name), Path: reference.Path(name), Digest: digest}
	if tagged, ok := reference.TagNameOnly(name).(reference.Tagged); ok {
		r.Tag = tagged.Tag()
	}
	return r, nil
}

func isSHA256(digest string) bool {
	sum, ok := strings.CutPrefix(digest, "sha256:")
	return ok && len(sum) == 64 && strings.Trim(sum, digits+"abcdef") == ""
}

// ValidateImage checks the name of a task's image, if it has one. Validate leaves that out, because it also judges
// stored specs, whose names may follow wider rules.
func (t TaskSpec) ValidateImage() error {
	if t.Container == nil {
		return nil
	}
	_, err := ParseImage(t.Container.Image)
	return err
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

// Key returns the part of the name that chooses the image: its digest if it has one, and otherwise Full.
func (r ImageRef) Key() string { return cmp.Or(r.Digest, r.Full()) }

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

// ImageTag is the managers' record of a tag under which an image was loaded.
type ImageTag struct {
	ID   string // see ImageTagID
	Meta Meta
	Name string // as ImageRef.Short returns it
	// Loads are what the tag means, the newest first. No two share a platform. If there are none, the registry decides.
	Loads []ImageLoad
	// Former has the digests of the most recent loads that no longer count, the newest first.
	Former []string
	// RegistryDigest is what the registry had under the tag at the last load, or empty. RegistryAssumed means that the
	// registry did not answer then, so the digest is the last that the cluster had seen there.
	RegistryDigest  string
	RegistryAssumed bool
	// Readers are the workers on which an admin has used the tag. They may fetch its images.
	Readers []NodeID
}

// ImageLoad is an image that was loaded or tagged through a manager.
type ImageLoad struct {
	Digest    string
	Platforms []string // as OS/ARCHITECTURE; empty: any
	Nodes     []NodeID // into which it was loaded
	By        string   // the actor
	At        time.Time
}

// ImageTagID returns the id of the record for the tag of an image.
func ImageTagID(ref ImageRef) string { return DeriveID("image", ref.Short()) }

// LabelDockerSocket is the label of a service that chooses what its tasks get for a bind of Docker's socket.
const LabelDockerSocket = "swarmnet.docker-socket"

// These are the values of LabelDockerSocket. The first two are also those of Mount.DockerAPI.
const (
	DockerSocketFull     = "full"      // docker.sock of the node's daemon
	DockerSocketReadOnly = "read-only" // its docker-ro.sock
	DockerSocketHost     = "host"      // the file of the host
)

// BindsDockerSocket reports whether m binds a usual path of Docker's socket.
func (m Mount) BindsDockerSocket() bool {
	return m.Type == MountBind && (m.Source == "/var/run/docker.sock" || m.Source == "/run/docker.sock")
}

// DockerVolumes is the directory in which Docker has each volume as NAME/_data.
const DockerVolumes = "/var/lib/docker/volumes"

// DockerSocketChoice returns the value of LabelDockerSocket, or "". The label also counts among those of the tasks,
// because a request for less access must not be lost in the wrong list.
func (s ServiceSpec) DockerSocketChoice() string {
	return cmp.Or(s.Labels[LabelDockerSocket], s.Task.Labels[LabelDockerSocket])
}

// WithDockerSocket returns the spec with Mount.DockerAPI as the managers store it. old is the service's present
// spec, or the zero value.
//
// Without the label, tasks get the full socket. They keep the host's if they have had it without the label: such a
// service was made below feature level 4. Nodes limit a read-only bind of the full socket to reading, so the label's
// value full makes the bind writable.
func (s ServiceSpec) WithDockerSocket(old ServiceSpec) (ServiceSpec, error) {
	choice := s.DockerSocketChoice()
	for _, labels := range []map[string]string{s.Labels, s.Task.Labels} {
		switch value, given := labels[LabelDockerSocket]; {
		case given && !slices.Contains([]string{DockerSocketFull, DockerSocketReadOnly, DockerSocketHost}, value):
			return s, fmt.Errorf("label %s=%q is not possible: expected full, read-only or host",
				LabelDockerSocket, value)
		case given && value != choice:
			return s, fmt.Errorf("label %s differs between the service and its tasks: keep one", LabelDockerSocket)
		}
	}
	if choice == DockerSocketReadOnly && !slices.ContainsFunc(s.Task.Mounts, Mount.BindsDockerSocket) {
		return s, fmt.Errorf("label %s=%s has no effect without a bind of /var/run/docker.sock: "+
			"add that, or remove the label", LabelDockerSocket, choice)
	}
	ofHost := func(m Mount) bool { return m.BindsDockerSocket() && m.DockerAPI == "" }
	hadHost := old.DockerSocketChoice() == "" && slices.ContainsFunc(old.Task.Mounts, ofHost)
	if choice == "" && !hadHost {
		choice = DockerSocketFull
	}
	s.Task.Mounts = slices.Clone(s.Task.Mounts)
	for i, m := range s.Task.Mounts {
		s.Task.Mounts[i].DockerAPI = ""
		if m.BindsDockerSocket() && choice != DockerSocketHost {
			s.Task.Mounts[i].DockerAPI = choice
			s.Task.Mounts[i].ReadOnly = m.ReadOnly && s.DockerSocketChoice() != DockerSocketFull
		}
	}
	return s, nil
}
