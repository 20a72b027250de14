package volumetar

import (
	"archive/tar"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// aclRecords are the PAX records in which `tar --acls` stores each ACL as text.
var aclRecords = map[string]string{untar.AccessACL: "SCHILY.acl.access", untar.DefaultACL: "SCHILY.acl.default"}

// aclEntry is posix_acl_xattr_entry of linux/posix_acl_xattr.h.
type aclEntry struct {
	Tag, Permissions uint16
	ID               uint32
}

// The tags of entries, in the order that the kernel requires.
const (
	aclOwner = 1 << iota
	aclUser
	aclOwningGroup
	aclGroup
	aclMask
	aclOther
)

const (
	aclVersion    = 2
	aclNoID       = math.MaxUint32
	maxACLEntries = 8191 // they fill the largest extended attribute
)

var (
	unqualifiedTags = map[string]uint16{"user": aclOwner, "group": aclOwningGroup, "mask": aclMask, "other": aclOther}
	qualifiedTags   = map[string]uint16{"user": aclUser, "group": aclGroup}
	permissionBits  = map[rune]uint16{'r': 4, 'w': 2, 'x': 1, '-': 0}

	errACLSyntax   = errors.New("expected TAG:NAME:PERMISSIONS")
	errUnknownName = errors.New("the node lacks this name: create the archive with `tar --xattrs`, which stores IDs")
)

// encodeACL turns the text of an ACL into its extended attribute. GNU tar ends entries with newlines, and bsdtar
// separates them with commas.
func encodeACL(text string, h *tar.Header) ([]byte, error) {
	var entries []aclEntry
	for field := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == ',' }) {
		field, _, _ = strings.Cut(field, "#")
		field = strings.TrimSpace(field)
		if field == "" {
			continue
		}
		if len(entries) == maxACLEntries {
			return nil, fmt.Errorf("the ACL has too many entries: at most %d are possible", maxACLEntries)
		}
		entry, err := parseACLEntry(field, h)
		if err != nil {
			return nil, fmt.Errorf("ACL entry %.100q: %w", field, err)
		}
		entries = append(entries, entry)
	}
	slices.SortFunc(entries, func(a, b aclEntry) int {
		return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID))
	})
	return binary.Append(binary.LittleEndian.AppendUint32(nil, aclVersion), binary.LittleEndian, entries)
}

// dropUnknownACLs removes the ACLs of a file that name someone whom the node lacks, and says why. GNU tar also extracts
// such a file without them.
func dropUnknownACLs(h *tar.Header) (why error) {
	for name, record := range aclRecords {
		if h.PAXRecords[record] == "" || h.PAXRecords[untar.XattrPrefix+name] != "" {
			continue
		}
		if _, err := encodeACL(h.PAXRecords[record], h); errors.Is(err, errUnknownName) {
			delete(h.PAXRecords, record)
			why = err
		}
	}
	return why
}

// parseACLEntry reads TAG:[NAME]:PERMISSIONS[:ID].
func parseACLEntry(text string, h *tar.Header) (entry aclEntry, err error) {
	tag, rest, _ := strings.Cut(text, ":")
	name, rest, _ := strings.Cut(rest, ":")
	permissions, id, _ := strings.Cut(rest, ":")
	entry = aclEntry{Tag: unqualifiedTags[tag], ID: aclNoID}
	if name != "" {
		entry.Tag = qualifiedTags[tag]
	}
	if entry.Tag == 0 || permissions == "" {
		return entry, errACLSyntax
	}
	for _, letter := range permissions {
		bit, known := permissionBits[letter]
		if !known {
			return entry, errACLSyntax
		}
		entry.Permissions |= bit
	}
	if name != "" {
		entry.ID, err = resolveID(entry.Tag, cmp.Or(id, name), h)
	}
	return entry, err
}

// resolveID returns the ID of a user or group. If the archive does not tell it, the host does, as for GNU tar.
func resolveID(tag uint16, name string, h *tar.Header) (uint32, error) {
	if id, err := strconv.ParseUint(name, 10, 32); err == nil {
		return uint32(id), nil
	}
	found := ""
	switch {
	case tag == aclUser && name == h.Uname:
		return uint32(h.Uid), nil
	case tag == aclGroup && name == h.Gname:
		return uint32(h.Gid), nil
	case tag == aclUser:
		if u, err := user.Lookup(name); err == nil {
			found = u.Uid
		}
	default:
		if g, err := user.LookupGroup(name); err == nil {
			found = g.Gid
		}
	}
	id, err := strconv.ParseUint(found, 10, 32)
	if err != nil {
		return 0, errUnknownName
	}
	return uint32(id), nil
}
