package secrets

import (
	"strings"
	"testing"
)

func TestIsSentFile(t *testing.T) {
	const label = "com.docker.stack.namespace"
	long := strings.Repeat("s", 55)
	for _, c := range []struct {
		name   string
		labels map[string]string
		want   bool
	}{
		{SentFileName("s_web", "/key.pem"), map[string]string{label: "s"}, true},
		{SentFileName(long+"_web", "/key.pem"), map[string]string{label: long}, true},
		{"s_site", map[string]string{label: "s"}, false},
		// Users rotate configs by putting a commit's hash into the name.
		{"site-0123456789ab", map[string]string{label: "s"}, false},
		{"s_site-0123456789ab", map[string]string{label: "s", "caddy": ""}, false},
	} {
		if got := IsSentFile(c.name, c.labels); got != c.want {
			t.Errorf("%s with %v: got %v", c.name, c.labels, got)
		}
	}
}
