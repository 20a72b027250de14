package volumetar

import (
	"archive/tar"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// setAttributes sets the owner first, because that clears set-user-ID bits and capabilities. ACLs follow the mode,
// which would change their mask.
func setAttributes(path string, h *tar.Header) error {
	if err := os.Lchown(path, h.Uid, h.Gid); err != nil {
		return err
	}
	if h.Typeflag != tar.TypeSymlink {
		if err := dropInheritedACLs(path, h); err != nil {
			return err
		}
		if err := unix.Chmod(path, uint32(h.Mode&0o7777)); err != nil {
			return err
		}
	}
	xattrs, err := xattrsOf(h)
	if err != nil {
		return err
	}
	for name, value := range xattrs {
		if err := unix.Lsetxattr(path, name, value, 0); err != nil {
			return fmt.Errorf("the file system refuses the attribute %.100q of %d bytes: %w", name, len(value), err)
		}
	}
	t, _ := unix.TimeToTimespec(h.ModTime) // a time out of range becomes 1970
	return unix.UtimesNanoAt(unix.AT_FDCWD, path, []unix.Timespec{t, t}, unix.AT_SYMLINK_NOFOLLOW)
}

// dropInheritedACLs removes what a new file has got from the default ACL of its directory.
func dropInheritedACLs(path string, h *tar.Header) error {
	for _, name := range aclsFor(h) {
		if _, err := unix.Lgetxattr(path, name, nil); errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) {
			continue
		}
		if err := unix.Lremovexattr(path, name); err != nil {
			return err
		}
	}
	return nil
}

// aclsFor returns the ACLs that Linux allows for a type of file.
func aclsFor(h *tar.Header) []string {
	switch h.Typeflag {
	case tar.TypeSymlink:
		return nil
	case tar.TypeDir:
		return []string{untar.AccessACL, untar.DefaultACL}
	}
	return []string{untar.AccessACL}
}

// xattrsOf returns the extended attributes that a file of an archive gets.
func xattrsOf(h *tar.Header) (map[string][]byte, error) {
	xattrs := map[string][]byte{}
	for record, value := range h.PAXRecords {
		if key, isXattr := strings.CutPrefix(record, untar.XattrPrefix); isXattr && untar.PortableXattr(key) {
			xattrs[unescapeKey.Replace(key)] = []byte(value)
		}
	}
	for _, name := range aclsFor(h) {
		text := h.PAXRecords[aclRecords[name]]
		if text == "" || xattrs[name] != nil { // the attribute has IDs, where the text may have only names
			continue
		}
		acl, err := encodeACL(text, h)
		if err != nil {
			return nil, err
		}
		xattrs[name] = acl
	}
	return xattrs, nil
}
