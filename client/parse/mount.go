package parse

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Tmpfs parses TARGET[:OPTION,…] with the options of mount(8).
func Tmpfs(s string) (model.Mount, error) {
	target, options, _ := strings.Cut(s, ":")
	m := model.Mount{Target: path.Clean(target)}
	for option := range strings.SplitSeq(options, ",") {
		switch option {
		case "", "nosuid", "nodev": // every tmpfs has them
		case "ro", "rw":
			m.ReadOnly = option == "ro"
		case "exec", "noexec":
			m.Tmpfs.Exec = option == "exec"
		default:
			if err := tmpfsOption(&m.Tmpfs, option); err != nil {
				return m, err
			}
		}
	}
	return m, m.Validate()
}

func tmpfsOption(o *model.TmpfsOptions, option string) (err error) {
	switch key, value, _ := strings.Cut(option, "="); key {
	case "size":
		o.SizeBytes, err = Bytes(value)
		return err
	case "mode":
		mode, err := strconv.ParseUint(value, 8, 12)
		o.Mode = uint32(mode)
		if err != nil || mode == 0 {
			return errors.New("expected an octal mode from 1 to 7777")
		}
	case "uid":
		o.UID, err = number(value)
	case "gid":
		o.GID, err = number(value)
	default:
		return fmt.Errorf("option %q is unknown: size=, mode=, uid=, gid=, exec and ro are known", option)
	}
	if err != nil {
		return fmt.Errorf("option %q needs a number", option)
	}
	return nil
}

// Mount parses the value of --mount, with Docker's keys. A field with a comma is quoted as in CSV.
func Mount(s string) (m model.Mount, err error) {
	lines, err := csv.NewReader(strings.NewReader(s)).ReadAll()
	if err != nil || len(lines) != 1 {
		return m, errors.New("expected type=bind,source=PATH,target=PATH or type=tmpfs,target=PATH")
	}
	m.Type = model.MountVolume
	for i, field := range lines[0] {
		err := mountField(&m, field)
		if errors.Is(err, errUnknownKey) && slices.ContainsFunc(lines[0][:i], isVolumeOpt) { // it may be of a password
			return m, fmt.Errorf(`field %d is unknown: quote a field with commas, as in "volume-opt=o=a,b"`, i+1)
		}
		if err != nil {
			return m, err
		}
	}
	if m.Type == model.MountVolume && path.IsAbs(m.Source) {
		return m, errors.New("a path as the source needs type=bind")
	}
	return m, m.Sample().Validate()
}

func isVolumeOpt(field string) bool { return strings.HasPrefix(field, "volume-opt") }

// HideOptions returns the value of a flag without the options of a volume, because they may have a password.
func HideOptions(s string) string {
	if before, _, ok := strings.Cut(s, "volume-opt"); ok {
		return before + "volume-opt…"
	}
	return s
}

var errUnknownKey = errors.New("is unknown: type, source, target, readonly, consistency, bind-propagation, " +
	"bind-create-src, volume-driver, -opt, -label, -nocopy, -subpath, tmpfs-size and -mode are known")

func mountField(m *model.Mount, field string) (err error) {
	key, value, given := strings.Cut(field, "=")
	isOn := func() (bool, error) {
		on, err := strconv.ParseBool(value)
		if given && err != nil {
			return false, fmt.Errorf("%s takes true or false", key)
		}
		return on || !given, nil
	}
	switch key {
	case "type":
		kind := slices.Index([]string{"tmpfs", "bind", "volume"}, cmp.Or(value, "volume"))
		m.Type = model.MountType(kind)
		if kind < 0 {
			return errors.New("expected type=bind, type=volume or type=tmpfs")
		}
	case "source", "src":
		m.Source = path.Clean(value)
	case "target", "destination", "dst":
		m.Target = path.Clean(value)
	case "readonly", "ro":
		m.ReadOnly, err = isOn()
	case "consistency": // only Docker Desktop has several
	case "bind-propagation":
		m.Propagation = propagation(value)
	case "bind-create-src":
		m.CreateSource, err = isOn()
	case "volume-nocopy":
		m.NoCopy, err = isOn()
	case "volume-subpath":
		m.Subpath = path.Clean(value)
		if m.Subpath == "." {
			m.Subpath = ""
		}
	case "volume-driver":
		return VolumeDriver(value)
	case "volume-opt":
		m.Volume = cmp.Or(m.Volume, &model.VolumeOptions{})
		return VolumeOption(m.Volume, value)
	case "volume-label":
		m.Volume = cmp.Or(m.Volume, &model.VolumeOptions{})
		if m.Volume.Labels == nil {
			m.Volume.Labels = map[string]string{}
		}
		name, text, _ := strings.Cut(value, "=")
		m.Volume.Labels[name] = text
	case "tmpfs-size", "tmpfs-mode":
		return tmpfsOption(&m.Tmpfs, strings.TrimPrefix(field, "tmpfs-"))
	default:
		return fmt.Errorf("%q %w", key, errUnknownKey)
	}
	return err
}

// propagation leaves out the default, so that equal mounts have equal specs.
func propagation(name string) string {
	if name == model.Propagations()[0] {
		return ""
	}
	return name
}

// VolumeDriver refuses all drivers but local.
func VolumeDriver(name string) error {
	if name != "local" {
		return fmt.Errorf("volume driver %q does not exist: the driver local mounts NFS and CIFS, too", name)
	}
	return nil
}

// VolumeOption sets an option of the driver local, given as KEY=VALUE. Its error does not quote it.
func VolumeOption(o *model.VolumeOptions, option string) error {
	key, value, given := strings.Cut(option, "=")
	field := map[string]*string{"type": &o.Type, "device": &o.Device, "o": &o.Options}[key]
	if field == nil || !given {
		return errors.New("the options of a volume are type=, device= and o=")
	}
	*field = value
	return nil
}

// Volume parses [SOURCE:]TARGET[:OPTION,…]. A source that begins with a slash or a dot is a path. Others name a volume.
func Volume(s string) (m model.Mount, err error) { return volume(s, model.Mount.Validate) }

// LocalVolume is Volume for a standalone container.
func LocalVolume(s string) (model.Mount, error) { return volume(s, model.Mount.ValidateLocal) }

// CreatesSource reports whether a container's mount from -v gets a missing source as a directory. A socket does not,
// because a directory in the place of Docker's socket would keep Docker from starting.
func CreatesSource(m model.Mount) bool {
	return m.Type == model.MountBind && path.Ext(m.Source) != ".sock"
}

func volume(s string, check func(model.Mount) error) (m model.Mount, err error) {
	f := strings.Split(s, ":")
	if len(f) > 3 || f[0] == "" {
		return m, errors.New("expected VOLUME:PATH[:OPTIONS], /SOURCE:PATH[:OPTIONS] or PATH")
	}
	if len(f) == 1 {
		f = []string{"", s}
	}
	m = model.Mount{Type: model.MountVolume, Source: f[0], Target: path.Clean(f[1])}
	if strings.IndexAny(m.Source, "/.") == 0 {
		m.Type = model.MountBind
		if path.IsAbs(m.Source) { // a path of the node, also for a client on Windows
			m.Source = path.Clean(m.Source)
		} else if m.Source, err = filepath.Abs(m.Source); err != nil {
			return m, err
		}
	}
	options := strings.Split(append(f, "rw")[2], ",")
	for _, option := range options {
		switch {
		case option == "ro" && slices.Contains(options, "rw"):
			return m, errors.New("ro and rw are mutually exclusive")
		case option == "ro":
			m.ReadOnly = true
		case option == "nocopy":
			m.NoCopy = true
		case slices.Contains(model.Propagations(), option):
			m.Propagation = propagation(option)
		case !slices.Contains([]string{"rw", "z", "Z", "cached", "delegated", "consistent"}, option):
			return m, fmt.Errorf("option %q is unknown: ro, rw, nocopy, z, Z, cached, delegated, consistent and "+
				"propagations such as rslave are known", option)
		}
	}
	return m, check(m.Sample())
}

// Device parses SOURCE[:TARGET][:ACCESS].
func Device(s string) (model.Device, error) {
	f := strings.Split(s, ":")
	d := model.Device{Source: path.Clean(f[0]), Access: "rwm"}
	if last := f[len(f)-1]; len(f) > 1 && !path.IsAbs(last) {
		d.Access, f = last, f[:len(f)-1]
	}
	d.Target = path.Clean(f[len(f)-1])
	if len(f) > 2 {
		return d, errors.New("expected /dev/NAME[:PATH][:rwm]")
	}
	return d, d.Validate()
}

// LogOption sets max-size=SIZE or max-file=NUMBER.
func LogOption(l *model.LogLimits, option string) (err error) {
	switch key, value, _ := strings.Cut(option, "="); key {
	case "max-size":
		l.MaxSizeBytes, err = Bytes(value)
	case "max-file":
		if l.MaxFiles, err = number(value); err != nil {
			err = errors.New("expected a number of files")
		}
	default:
		return errors.New("expected max-size=SIZE or max-file=NUMBER")
	}
	return cmp.Or(err, l.Validate())
}
