package taskview

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor/pressure"
)

// User has the ids by which a process accesses files.
type User struct {
	UID    uint32
	Groups []uint32
	// Capabilities are the effective ones.
	Capabilities uint64
}

// usersOf returns the users of those processes that still run.
func usersOf(pids ...int) (users []User) {
	for _, pid := range pids {
		status, _ := os.ReadFile(fmt.Sprint("/proc/", pid, "/status"))
		numbers := func(key string, base int) (out []uint64) {
			_, rest, _ := strings.Cut(string(status), "\n"+key+":")
			line, _, _ := strings.Cut(rest, "\n")
			for field := range strings.FieldsSeq(line) {
				n, _ := strconv.ParseUint(field, base, 64)
				out = append(out, n)
			}
			return out
		}
		const forFiles = 3 // after the real, the effective and the saved id
		uids := numbers("Uid", 10)
		gids := numbers("Gid", 10)
		capabilities := numbers("CapEff", 16)
		if len(uids) <= forFiles || len(gids) <= forFiles || len(capabilities) == 0 {
			continue
		}
		u := User{UID: uint32(uids[forFiles]), Capabilities: capabilities[0]}
		for _, gid := range append(numbers("Groups", 10), gids[forFiles]) {
			u.Groups = append(u.Groups, uint32(gid))
		}
		users = append(users, u)
	}
	return users
}

// may reports whether the mode of a file gives the user a permission, such as unix.R_OK.
func (u User) may(permission uint16, file unix.Statx_t) bool {
	overrides := u.Capabilities&(1<<unix.CAP_DAC_OVERRIDE) != 0
	readsAll := u.Capabilities&(1<<unix.CAP_DAC_READ_SEARCH) != 0
	switch {
	case overrides, readsAll && permission != unix.W_OK:
		return true
	case file.Uid == u.UID:
		return file.Mode>>6&permission != 0
	case slices.Contains(u.Groups, file.Gid):
		return file.Mode>>3&permission != 0
	}
	return file.Mode&permission != 0
}

// access returns the permission that one of the users lacks. Many mounts are only read, although they lack readonly.
// So writing counts only if there is nothing to read, or if the program has complained.
func (m mount) access(users []User, complained bool) pressure.Symptom {
	var read uint16 = unix.R_OK
	if m.seen.Mode&unix.S_IFMT == unix.S_IFDIR {
		read = unix.X_OK
	}
	for _, u := range users {
		var kind pressure.Kind
		switch {
		case !u.may(read, m.seen):
			kind = pressure.Unreadable
		case !m.ReadOnly && !u.may(unix.W_OK, m.seen) && (complained || m.root.Empty(m.Target)):
			kind = pressure.Unwritable
		}
		if kind != "" && m.modeDecides() {
			return pressure.Symptom{Kind: kind, Amount: uint64(u.UID)}
		}
	}
	return pressure.Symptom{}
}

// modeDecides reports whether neither an ACL nor a file server can grant more than the mode does.
func (m mount) modeDecides() bool {
	noACL := m.root.With(m.Target, func(path string) error {
		_, err := unix.Getxattr(path, "system.posix_acl_access", nil)
		return err
	}) != nil
	st, err := m.root.Statfs(m.Target)
	remote := []uint32{
		unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC, unix.V9FS_MAGIC,
	}
	return noACL && err == nil && !slices.Contains(remote, uint32(st.Type))
}
