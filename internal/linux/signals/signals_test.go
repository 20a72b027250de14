package signals

import (
	"testing"

	"golang.org/x/sys/unix"
)

var examples = map[string]unix.Signal{
	"SIGTERM": 15, "term": 15, "sigquit": 3, "9": 9, "64": 64, "SIGRTMIN+0": 34, "rtmin+3": 37,
	"": 0, "0": 0, "65": 0, "-9": 0, "9x": 0, "SIG9": 0, "SIG": 0, "SIGRTMIN+31": 0, "NOPE": 0,
}

func TestParse(t *testing.T) {
	for text, want := range examples {
		if got, err := Parse(text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range examples {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if sig, err := Parse(text); err == nil {
			if again, err := Parse(Name(sig)); again != sig {
				t.Errorf("%q is %d, and its name is read as %d, %v", text, sig, again, err)
			}
		}
	})
}
