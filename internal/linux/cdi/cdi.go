// Package cdi reads the devices that a host offers through the Container Device Interface. It reads the files at each
// use, because drivers write them again after a boot or an update.
package cdi

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	"github.com/swarmnet/swarmnet/model"
)

// Dirs are directories with CDI files. A device in a later one replaces that of an earlier one.
type Dirs []string

// Host returns the directories that the specification names.
func Host() Dirs { return Dirs{"/etc/cdi", "/var/run/cdi"} }

func (d Dirs) read() *cdi.Cache {
	cache, _ := cdi.NewCache(cdi.WithAutoRefresh(false), cdi.WithSpecDirs(d...)) // it keeps its errors by file
	return cache
}

// Names returns the sorted names of the devices. A damaged file hides only its own.
func (d Dirs) Names() []string {
	invalid := func(name string) bool { return model.ValidateCDIDevice(name) != nil }
	return slices.DeleteFunc(d.read().ListDevices(), invalid)
}

// Faults returns a line for each damaged file.
func (d Dirs) Faults() (lines []string) {
	byFile := d.read().GetErrors()
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		err := byFile[file][0]
		for errors.Unwrap(err) != nil { // the outer errors repeat the file
			err = errors.Unwrap(err)
		}
		lines = append(lines, fmt.Sprintf("%s: %.200s", file, strings.Join(strings.Fields(err.Error()), " ")))
	}
	return lines
}

// Stamp returns a text that changes with the files. It does not read them.
func (d Dirs) Stamp() string {
	var stamp strings.Builder
	for _, dir := range d {
		entries, _ := os.ReadDir(dir) // most hosts have no such directory
		for _, e := range entries {
			if info, err := os.Stat(filepath.Join(dir, e.Name())); err == nil {
				fmt.Fprintln(&stamp, dir, e.Name(), info.Size(), info.ModTime().UnixNano())
			}
		}
	}
	return stamp.String()
}

// Inject adds the files, variables, groups and hooks of devices to a container.
func (d Dirs) Inject(spec *specs.Spec, names []string) error {
	if len(names) == 0 {
		return nil
	}
	missing, err := d.read().InjectDevices(spec, names...)
	switch {
	case len(missing) > 0:
		return model.CauseNoDevice.Errorf("this node has no device %s: no file in %s describes it",
			missing[0], strings.Join(d, " or "))
	case err != nil:
		return model.CauseNoDevice.Errorf("device %s on this node: %w", strings.Join(names, ", "), err)
	}
	return nil
}
