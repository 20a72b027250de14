// Package userns starts processes with all capabilities in their own namespaces, even if the caller has none.
package userns

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Access is the way in which a process gets the rights to create namespaces.
type Access int

const (
	// Full means that the caller can create namespaces and configure networks without a user namespace.
	Full Access = iota
	// Mapped means a user namespace in which the caller's user is root.
	Mapped
	// Unmapped means a user namespace without users. It is for root without capabilities, because the kernel only
	// lets a holder of CAP_SETFCAP map root. File systems that are mounted in it are read-only, because there is no
	// user to own a new file.
	Unmapped
)

// Of returns the access of the caller.
func Of() Access { return access(os.Geteuid(), effective()) }

func access(uid int, effective uint64) Access {
	has := func(capability int) bool { return effective>>capability&1 == 1 }
	switch {
	case has(unix.CAP_SYS_ADMIN) && has(unix.CAP_NET_ADMIN):
		return Full
	case uid != 0 || has(unix.CAP_SETFCAP):
		return Mapped
	}
	return Unmapped
}

// effective returns the effective capabilities of the calling process as a bit set.
func effective() uint64 {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if err := unix.Capget(&header, &data[0]); err != nil {
		return 0
	}
	return uint64(data[1].Effective)<<32 | uint64(data[0].Effective)
}

// Apply adds the user namespace to attr if the access needs one.
func (a Access) Apply(attr *syscall.SysProcAttr) {
	if a == Full {
		return
	}
	attr.Cloneflags |= syscall.CLONE_NEWUSER
	if a == Mapped {
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
		return
	}
	for c := range lastCapability() + 1 { // a process that is not root only keeps these when it executes a program
		attr.AmbientCaps = append(attr.AmbientCaps, uintptr(c))
	}
}

func lastCapability() int {
	if n, err := number("/proc/sys/kernel/cap_last_cap"); err == nil {
		return n
	}
	return unix.CAP_LAST_CAP
}

// RefusedBy returns the sysctl setting that prevents an unprivileged process from creating and configuring a user
// namespace, and the setting that allows it. Both are empty if the cause is unknown.
func RefusedBy() (is, cure string) { return refusedBy("/proc/sys") }

func refusedBy(root string) (is, cure string) {
	for _, s := range []struct {
		name            string
		refuses, allows int
	}{{"user.max_user_namespaces", 0, 10000}, {"kernel.unprivileged_userns_clone", 0, 1}, {"kernel.apparmor_restrict_unprivileged_userns", 1, 0}} {
		if n, err := number(filepath.Join(root, strings.ReplaceAll(s.name, ".", "/"))); err == nil && n == s.refuses {
			return fmt.Sprintf("%s=%d", s.name, n), fmt.Sprintf("%s=%d", s.name, s.allows)
		}
	}
	return "", ""
}

func number(path string) (int, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(b)))
}
