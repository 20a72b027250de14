package volumetar

import (
	"archive/tar"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

func TestOnlyPortableAttributesAreApplied(t *testing.T) {
	portable := []string{"security.capability", untar.AccessACL, "trusted.overlay.opaque", "user.com.apple.x"}
	h := &tar.Header{PAXRecords: map[string]string{"SCHILY.acl.access": "ignored beside the attribute"}}
	for _, name := range append(portable, "btrfs.compression", "com.apple.quarantine", "trusted.SGI_ACL_FILE",
		"system.nfs4_acl", "security.selinux", "security.evm") {
		h.PAXRecords[untar.XattrPrefix+name] = "x"
	}
	xattrs, err := xattrsOf(h)
	if got := slices.Sorted(maps.Keys(xattrs)); !slices.Equal(got, portable) {
		t.Errorf("got %s, %v", got, err)
	}
}

const encodedACL = "02000000" + "01000600ffffffff" + "0200070046000000" + "04000400ffffffff" + "10000600ffffffff" +
	"20000000ffffffff"

var aclTexts = map[string]string{
	"user::rw-\nuser:70:rwx\t#effective:rw-\ngroup::r--\nmask::rw-\nother::---\n": encodedACL,
	"user::rw-,group::r--,other::---,user:root:rwx:70,mask::rw-":                  encodedACL,
	"user::rw-,user:owner:rwx,group::r--,mask::rw-,other::---":                    encodedACL,

	"user:root:r--":          "0200040000000000",
	"group:no-such-name:r--": "tar --xattrs",
	"mask:7:r--":             "expected TAG",
	"user::rwz":              "expected TAG",
}

func TestTextsOfACLs(t *testing.T) {
	for text, want := range aclTexts {
		acl, err := encodeACL(text, &tar.Header{Uname: "owner", Uid: 70})
		if got := fmt.Sprint(hex.EncodeToString(acl), err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func FuzzACL(f *testing.F) {
	for text := range aclTexts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		acl, err := encodeACL(text, &tar.Header{})
		if err == nil && len(acl)%8 != 4 {
			t.Errorf("the ACL has %d bytes", len(acl))
		}
		if err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("the error has several lines: %v", err)
		}
	})
}
