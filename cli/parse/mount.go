package parse

import (
	"encoding/csv"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// Tmpfs parses TARGET[:OPTION,…] with the options of mount(8).
func Tmpfs(s string) (swarmnet.Mount, error) {
	target, options, _ := strings.Cut(s, ":")
	m := swarmnet.Mount{Target: path.Clean(target)}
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

func tmpfsOption(o *swarmnet.TmpfsOptions, option string) (err error) {
	switch key, value, _ := strings.Cut(option, "="); key {
	case "size":
		o.SizeBytes, err = Bytes(value)
		return err
	case "mode":
		mode, err := strconv.ParseUint(value, 8, 12)
		if o.Mode = uint32(mode); err != nil || mode == 0 {
			return errors.New("an octal mode from 1 to 7777 is wanted")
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

// Mount parses type=bind|volume|tmpfs,source=PATH,target=PATH,readonly. A field with a comma is quoted as in CSV.
func Mount(s string) (m swarmnet.Mount, err error) {
	lines, err := csv.NewReader(strings.NewReader(s)).ReadAll()
	if err != nil || len(lines) != 1 {
		return m, errors.New("type=bind,source=PATH,target=PATH or type=tmpfs,target=PATH is wanted")
	}
	kind := ""
	for _, field := range lines[0] {
		switch key, value, given := strings.Cut(field, "="); key {
		case "type":
			kind = value
		case "source", "src":
			m.Source = path.Clean(value)
		case "target", "destination", "dst":
			m.Target = path.Clean(value)
		case "readonly", "ro":
			on, err := strconv.ParseBool(value)
			if m.ReadOnly = on || !given; given && err != nil {
				return m, fmt.Errorf("%s takes true or false", key)
			}
		case "tmpfs-size", "tmpfs-mode":
			if err := tmpfsOption(&m.Tmpfs, strings.TrimPrefix(field, "tmpfs-")); err != nil {
				return m, err
			}
		default:
			return m, fmt.Errorf("%q is unknown: type, source, target, readonly, tmpfs-size and tmpfs-mode are known",
				key)
		}
	}
	switch kind {
	case "bind":
		m.Type = swarmnet.MountBind
	case "volume", "":
		m.Type = swarmnet.MountVolume
		if path.IsAbs(m.Source) {
			return m, errors.New("a path as the source needs type=bind")
		}
	case "tmpfs":
	default:
		return m, errors.New("type=bind, type=volume or type=tmpfs is wanted")
	}
	return m, m.Sample().Validate()
}

// Volume parses SOURCE:TARGET[:ro|rw]. A source that begins with a slash or a dot is a path. Others name a volume.
func Volume(s string) (m swarmnet.Mount, err error) {
	f := append(strings.Split(s, ":"), "rw")
	if len(f) < 3 || len(f) > 4 || f[2] != "ro" && f[2] != "rw" {
		return m, errors.New("VOLUME:PATH or /SOURCE:PATH is wanted, which :ro may follow")
	}
	m = swarmnet.Mount{Type: swarmnet.MountVolume, Source: f[0], Target: path.Clean(f[1]), ReadOnly: f[2] == "ro"}
	if strings.IndexAny(m.Source, "/.") == 0 {
		m.Type = swarmnet.MountBind
		if m.Source, err = filepath.Abs(m.Source); err != nil {
			return m, err
		}
	}
	return m, m.Sample().Validate()
}
