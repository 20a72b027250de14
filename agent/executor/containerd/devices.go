package containerd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/cdi"
	"github.com/swarmnet/swarmnet/model"
)

// addDevice gives a container a device of the node. A directory, such as /dev/dri, stands for all devices in it.
func addDevice(to *specs.Linux, d model.Device) error {
	source, err := filepath.EvalSymlinks(d.Source)
	if err != nil {
		return fmt.Errorf("device %s on this node: %w", d.Source, errors.Unwrap(err))
	}
	before := len(to.Devices)
	err = filepath.WalkDir(source, func(path string, entry fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err != nil || entry.Type()&fs.ModeDevice == 0 || unix.Stat(path, &st) != nil {
			return err
		}
		kind, major, minor := "b", int64(unix.Major(uint64(st.Rdev))), int64(unix.Minor(uint64(st.Rdev)))
		if entry.Type()&fs.ModeCharDevice != 0 {
			kind = "c"
		}
		to.Devices = append(to.Devices, specs.LinuxDevice{
			Path: d.Target + strings.TrimPrefix(path, source), Type: kind, Major: major, Minor: minor,
			FileMode: new(os.FileMode(st.Mode).Perm()), UID: &st.Uid, GID: &st.Gid,
		})
		to.Resources.Devices = append(to.Resources.Devices,
			specs.LinuxDeviceCgroup{Allow: true, Type: kind, Major: &major, Minor: &minor, Access: d.Access})
		return nil
	})
	if err == nil && len(to.Devices) == before {
		return fmt.Errorf("%s is no device on this node", d.Source)
	}
	return err
}

// allowDevices lets a container use the devices that match rules. It creates no files for them.
func allowDevices(to *specs.LinuxResources, rules []string) error {
	for _, text := range rules {
		r, err := model.ParseDeviceRule(text)
		if err != nil {
			return err
		}
		to.Devices = append(to.Devices,
			specs.LinuxDeviceCgroup{Allow: true, Type: r.Type, Major: r.Major, Minor: r.Minor, Access: r.Access})
	}
	return nil
}

// injectDevices adds CDI devices to a spec that has its user. Commands of other users get their groups, too.
func (k *Container) injectDevices(spec *specs.Spec, names []string) error {
	own := len(spec.Process.User.AdditionalGids)
	if err := cdi.Host().Inject(spec, names); err != nil {
		return err
	}
	for _, gid := range spec.Process.User.AdditionalGids[own:] {
		k.groups = append(slices.Clip(k.groups), fmt.Sprint(gid))
	}
	return nil
}
