package swarmnet

import (
	"strings"
	"testing"
)

func TestImageNamesHaveDockersDefaults(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("0f", 32)
	for given, want := range map[string]string{
		"nginx":                     "docker.io/library/nginx:latest",
		"nginx:1.2-Alpine" + digest: "docker.io/library/nginx:1.2-Alpine" + digest,
		"ann/shop" + digest:         "docker.io/ann/shop" + digest,
		"index.docker.io/nginx":     "docker.io/library/nginx:latest",
		"localhost/a":               "localhost/a:latest",
		"host:5000":                 "docker.io/library/host:5000",
		"[2001:db8::1]:5000/a/b:c":  "[2001:db8::1]:5000/a/b:c",
	} {
		if got, err := ParseImage(given); got.Full() != want || err != nil {
			t.Errorf("%s: %s, %v; want %s", given, got.Full(), err, want)
		}
	}
	for _, given := range []string{"", "Nginx", "a:", "a b", "a//b", "a/../b", "../a",
		"http://a/b", "a@sha256:0f", "a\n"} {
		if got, err := ParseImage(given); err == nil {
			t.Errorf("%q is accepted as %s", given, got.Full())
		}
	}
}

func FuzzImageNameReadsBack(f *testing.F) {
	for _, s := range []string{"a", "library/a/b", "docker.io/a.b/c", "docker.io/localhost/c", "a:1/b:2"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		ref, err := ParseImage(s)
		for _, text := range []string{ref.String(), ref.Full()} {
			if again, _ := ParseImage(text); err == nil && again != ref {
				t.Errorf("%q is %#v, but %q is %#v", s, ref, text, again)
			}
		}
	})
}
