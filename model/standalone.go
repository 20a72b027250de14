package model

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A node accepts more for its own containers and networks than the managers do for the cluster's, because managers of
// all versions must agree on what is valid.

// longestLocalName limits the names of a node's own containers and networks, and aliases. DNS resolves only those with
// at most 63 characters between two dots.
const longestLocalName = 253

// ValidateLocal is Validate for a standalone container.
func (a NetworkAttachment) ValidateLocal() error { return a.validate(longestLocalName) }

// ValidateLocal is Validate for a network of one node. It does not check the driver.
func (s NetworkSpec) ValidateLocal() error {
	s.Driver = DriverOverlay
	return s.validate(longestLocalName)
}

// ValidateLocal is Validate for a standalone container, which may have binds in /proc. The runtime decides which.
func (m Mount) ValidateLocal() error { return m.validate(m.Type == MountBind) }

// validateTask checks the settings of the process.
func (s SandboxSpec) validateTask() error {
	t := s.Task
	if t.Container == nil {
		if len(s.DeviceRules)+len(s.TmpfsOptions) > 0 {
			return errors.New("device rules and additional options of a tmpfs need an image")
		}
		return t.Validate()
	}
	if err := validateMounts(t.Mounts, Mount.ValidateLocal); err != nil {
		return err
	}
	for _, rule := range s.DeviceRules {
		if _, err := ParseDeviceRule(rule); err != nil {
			return err
		}
	}
	for target, options := range s.TmpfsOptions {
		if !slices.ContainsFunc(t.Mounts, func(m Mount) bool { return m.Type == MountTmpfs && m.Target == target }) {
			return fmt.Errorf("there is no tmpfs on %q for the options %q", target, options)
		}
		for option := range strings.SplitSeq(options, ",") {
			if !IsAdditionalTmpfsOption(option) {
				return fmt.Errorf("option %q of the tmpfs on %s is unknown", option, target)
			}
		}
	}
	t.Mounts = slices.DeleteFunc(slices.Clone(t.Mounts), Mount.inProc)
	return t.Validate()
}

// IsAdditionalTmpfsOption reports whether an option of mount(8) may be in SandboxSpec.TmpfsOptions.
func IsAdditionalTmpfsOption(option string) bool {
	const flags = `defaults atime noatime diratime nodiratime relatime norelatime strictatime nostrictatime
		suid nosuid dev nodev sync async dirsync mand nomand`
	switch key, value, _ := strings.Cut(option, "="); key {
	case "nr_inodes", "nr_blocks":
		return spelled(value, digits, "kmgKMG", 20)
	case "size":
		share, isShare := strings.CutSuffix(value, "%")
		return isShare && spelled(share, digits, "", 3)
	}
	return slices.Contains(strings.Fields(flags), option) || slices.Contains(Propagations(), option)
}

// DeviceRule lets a container use devices by their numbers, including those that appear after its start.
type DeviceRule struct {
	Type         string // c for character devices, b for block devices, a for all
	Major, Minor *int64 // nil: any
	Access       string // some of the letters r, w and m
}

// ParseDeviceRule parses TYPE MAJOR:MINOR ACCESS, as in "c 189:* rwm".
func ParseDeviceRule(s string) (DeviceRule, error) {
	f := strings.Split(s, " ")
	if len(f) == 3 && spelled(f[0], "abc", "", 1) && spelled(f[2], "rwm", "", 3) {
		first, second, _ := strings.Cut(f[1], ":")
		major, majorOK := deviceNumber(first)
		minor, minorOK := deviceNumber(second)
		if majorOK && minorOK {
			return DeviceRule{Type: f[0], Major: major, Minor: minor, Access: f[2]}, nil
		}
	}
	return DeviceRule{}, fmt.Errorf(`device rule %q is not possible: write it like "c 189:* rwm"`, s)
}

func deviceNumber(s string) (_ *int64, ok bool) {
	if s == "*" {
		return nil, true
	}
	n, err := strconv.ParseUint(s, 10, 31)
	return new(int64(n)), err == nil
}
