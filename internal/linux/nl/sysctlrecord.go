package nl

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
)

// DefaultForwarding is the setting from which new links get their IPv4 forwarding. Its change stands for that of all
// links: the record has their former values, so its caller must set it before theirs.
const DefaultForwarding = "net/ipv4/conf/default/forwarding"

// SysctlChange is a setting that was changed from Was to Set.
type SysctlChange struct {
	Key, Was, Set string
	// With are the settings that the kernel overwrites whenever this one changes.
	With []SysctlChange `json:",omitempty"`
}

// Name returns the key as sysctl(8) prints it.
func (s SysctlChange) Name() string { return strings.NewReplacer("/", ".", ".", "/").Replace(s.Key) }

// RecordSysctls has the connection note each setting in a file before it changes it. An empty path means no record.
// Only one connection may write to a file at a time.
func (c *Conn) RecordSysctls(file string) { c.record = file }

// RecordedSysctls returns the changes in a file of RecordSysctls, the oldest first. A missing file has none.
func RecordedSysctls(file string) ([]SysctlChange, error) {
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var list []SysctlChange
	if err := json.Unmarshal(b, &list); err != nil {
		return nil, fmt.Errorf("%s is damaged (%w): delete it", file, err)
	}
	return list, nil
}

// recordSysctl notes that a setting is about to change. The thread must be in the connection's namespace.
func (c *Conn) recordSysctl(key, value string) error {
	isOfLink, _ := path.Match("net/ipv4/conf/*/forwarding", key)
	isCoveredByDefault := isOfLink && key != DefaultForwarding // the record of the default has its former value
	if c.record == "" || isCoveredByDefault {
		return nil
	}
	was, err := readSysctl(key)
	if err != nil {
		return err
	}
	list, _ := RecordedSysctls(c.record) // a damaged record is replaced, because it must not stop the data path
	change := SysctlChange{Key: key, Was: was, Set: value, With: overwrittenBy(key, value)}
	switch i := slices.IndexFunc(list, func(s SysctlChange) bool { return s.Key == key }); {
	case i < 0:
		list = append(list, change)
	case list[i].Set == was: // the current value is ours, so the host's own is the recorded one
		list[i].Set = value
	default:
		list[i] = change
	}
	if err := WriteSysctlRecord(c.record, list); err != nil {
		// It is not wrapped, because callers take fs.ErrNotExist for an absent setting.
		return fmt.Errorf("cannot record the former value of /proc/sys/%s: %v", key, err)
	}
	return nil
}

// WriteSysctlRecord replaces the changes in a file of RecordSysctls.
func WriteSysctlRecord(file string, list []SysctlChange) error {
	b, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return atomicfile.Write(file, b, 0o600, atomicfile.NoSync)
}

// overwrittenBy returns the settings that the kernel sets when forwarding is turned on (inet_forward_change,
// addrconf_fixup_forwarding). For DefaultForwarding, the caller sets them.
func overwrittenBy(key, value string) (out []SysctlChange) {
	add := func(key, set string) {
		if was, err := readSysctl(key); err == nil {
			out = append(out, SysctlChange{Key: key, Was: was, Set: set})
		}
	}
	var dir string
	switch key + "=" + value {
	case "net/ipv4/ip_forward=1":
		dir = "net/ipv4/conf/"
		add(dir+"all/accept_redirects", "0")
	case DefaultForwarding + "=1":
		dir = "net/ipv4/conf/"
	case "net/ipv6/conf/all/forwarding=1":
		dir = "net/ipv6/conf/"
	default:
		return nil
	}
	devices, _ := os.ReadDir("/proc/sys/" + dir) // it exists, because the key does
	for _, d := range devices {
		if ofDevice := dir + d.Name() + "/forwarding"; d.Name() != "all" && ofDevice != key {
			add(ofDevice, "1")
		}
	}
	return out
}

// UndoSysctl gives a setting its former value, and reports whether it did. A setting stays as it is if another program
// has changed it since.
func (c *Conn) UndoSysctl(s SysctlChange) (bool, error) {
	now, err := c.GetSysctl(s.Key)
	if errors.Is(err, fs.ErrNotExist) { // it went with its device
		return false, nil
	}
	if err != nil || now != s.Set {
		return false, err
	}
	want := [][2]string{{s.Key, s.Was}}
	if s.Key == DefaultForwarding {
		newer, err := c.forwardingOfLinksAfter(s)
		if err != nil {
			return false, err
		}
		want = append(want, newer...)
	}
	for _, with := range s.With {
		value := with.Was
		if now, err := c.GetSysctl(with.Key); err == nil && now != with.Set {
			value = now
		}
		want = append(want, [2]string{with.Key, value})
	}
	err = c.Sysctls(want)
	return err == nil, err
}

// forwardingOfLinksAfter returns the settings that links would have got without a change of DefaultForwarding, for those
// that were created after it.
func (c *Conn) forwardingOfLinksAfter(s SysctlChange) (settings [][2]string, err error) {
	links, err := c.Links()
	for _, l := range links {
		key := "net/ipv4/conf/" + l.Name + "/forwarding"
		if !slices.ContainsFunc(s.With, func(with SysctlChange) bool { return with.Key == key }) {
			settings = append(settings, [2]string{key, s.Was})
		}
	}
	return settings, err
}
