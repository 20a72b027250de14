package untar

import "strings"

const (
	// XattrPrefix begins the PAX record of an extended attribute.
	XattrPrefix = "SCHILY.xattr."
	// AccessACL is the extended attribute with a file's POSIX ACL.
	AccessACL = "system.posix_acl_access"
	// DefaultACL is the extended attribute with the ACL that a directory gives to new files.
	DefaultACL = "system.posix_acl_default"
)

// PortableXattr reports whether an extended attribute means the same on every Linux host and file system.
func PortableXattr(name string) bool {
	namespace, rest, _ := strings.Cut(name, ".")
	switch namespace {
	case "user":
		return true
	case "trusted":
		return !strings.HasPrefix(rest, "SGI_") // XFS shows its own form of each ACL there
	case "security":
		givenByHost := rest == "selinux" || rest == "evm" || strings.HasPrefix(rest, "SMACK64")
		return !givenByHost
	}
	return name == AccessACL || name == DefaultACL // but not btrfs.compression or com.apple.quarantine
}
