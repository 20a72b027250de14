package userns

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAccess(t *testing.T) {
	const admin = 1<<unix.CAP_SYS_ADMIN | 1<<unix.CAP_NET_ADMIN
	for _, c := range []struct {
		what string
		uid  int
		caps uint64
		want Access
	}{
		{"root", 0, 1<<41 - 1, Full},
		{"a user with the capabilities", 1000, admin, Full},
		{"a user", 1000, 0, Mapped},
		{"root in an ordinary container", 0, 1 << unix.CAP_SETFCAP, Mapped},
		{"root that may administer networks only", 0, 1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_SETFCAP, Mapped},
		{"root without capabilities", 0, 0, Unmapped},
	} {
		if got := access(c.uid, c.caps); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}

func TestRefusedBy(t *testing.T) {
	for _, c := range []struct{ file, value, is, cure string }{
		{"user/max_user_namespaces", "0\n", "user.max_user_namespaces=0", "user.max_user_namespaces=10000"},
		{"user/max_user_namespaces", "96000\n", "", ""},
		{"kernel/unprivileged_userns_clone", "0\n", "kernel.unprivileged_userns_clone=0", "kernel.unprivileged_userns_clone=1"},
		{"kernel/apparmor_restrict_unprivileged_userns", "1\n", "kernel.apparmor_restrict_unprivileged_userns=1", "kernel.apparmor_restrict_unprivileged_userns=0"},
		{"kernel/apparmor_restrict_unprivileged_userns", "0\n", "", ""},
	} {
		root := t.TempDir()
		path := filepath.Join(root, c.file)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(c.value), 0o600); err != nil {
			t.Fatal(err)
		}
		if is, cure := refusedBy(root); is != c.is || cure != c.cure {
			t.Errorf("%s: %q and %q, want %q and %q", c.file, is, cure, c.is, c.cure)
		}
	}
}
