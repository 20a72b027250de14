package swarmnet

import (
	"strings"
	"testing"
)

func FuzzParseSource(f *testing.F) {
	for text, want := range map[string]string{
		"Web": "web", "10": "10", "10.1.0.7": "10.1.0.7/32", "2001:DB8::/32": "2001:db8::/32", "::/0": "::/0",
		"": "is not one", "a,b": "is not one", "10.1": "is not one", "fe80::1%eth0": "is not one",
		"10.0.0.0/33": "is not one", "10.1.0.7/16": "write 10.1.0.0/16", "::ffff:10.1.0.7": "write it as IPv4",
	} {
		s, err := ParseSource(text)
		if err == nil && s.String() != want || err != nil && !strings.Contains(err.Error(), want) {
			f.Errorf("%q: %v, %v, want %s", text, s, err, want)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := ParseSource(text); err == nil {
			if again, err := ParseSource(s.String()); err != nil || again != s {
				t.Errorf("%q is %v, and then %v, %v", text, s, again, err)
			}
		}
	})
}
