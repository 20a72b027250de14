package containerd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/containerd/api/services/images/v1"
	"github.com/containerd/containerd/api/types"
)

func FuzzImageRecords(f *testing.F) {
	f.Add("example.test/a:1", "example.test/a:1@sha256:"+strings.Repeat("0", 64), "sha256:0", "2020")
	f.Add("sha256:00", "", "", "")
	f.Fuzz(func(t *testing.T, first, second, digest, label string) {
		current := map[string]bool{}
		for _, s := range group([]*images.Image{
			{Name: first, Target: &types.Descriptor{Digest: digest}, Labels: map[string]string{copiedLabel: label}},
			{Name: second, Labels: map[string]string{loadedLabel: label}},
		}) {
			s.loaded()
			s.loadedHere()
			tag := s.ref.Short()
			if s.current && current[tag] {
				t.Errorf("%s names two images", tag)
			}
			current[tag] = s.current
		}
	})
}

func FuzzAccounts(f *testing.F) {
	f.Add("app:x:1:2::/:/bin/sh\nstaff:x:3:app\n", "app:staff")
	root := f.TempDir()
	if err := os.Mkdir(filepath.Join(root, "etc"), 0o700); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text, name string) {
		for _, file := range []string{"etc/passwd", "etc/group"} {
			if err := os.WriteFile(filepath.Join(root, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if u, err := lookUpUser(root, name, nil); err == nil && !slices.Contains(u.AdditionalGids, u.GID) {
			t.Errorf("%+v lacks its own group", u)
		}
	})
}
