package signals

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

var examples = map[string]unix.Signal{
	"SIGTERM": 15, "term": 15, "sigquit": 3, "9": 9, "64": 64, "SIGRTMIN+0": 34, "rtmin+3": 37,
	"": 0, "0": 0, "65": 0, "-9": 0, "9x": 0, "SIG9": 0, "SIG": 0, "SIGRTMIN+31": 0, "NOPE": 0,
	"RTMIN3": 0, "RTMIN-1": 0, "RTMAX+1": 0, "RTMAX-31": 0, "+9": 0,
}

func TestParse(t *testing.T) {
	for text, want := range examples {
		if got, err := Parse(text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
}

func TestDockersOtherNames(t *testing.T) {
	names := map[string]unix.Signal{"CLD": 17, "IOT": 6, "POLL": 29, "RTMIN": 34, "RTMAX": 64}
	for n := 50; n < 64; n++ {
		names[fmt.Sprint("RTMAX-", 64-n)] = unix.Signal(n)
	}
	for name, want := range names {
		if got, err := Parse("SIG" + name); got != want {
			t.Errorf("%s: %d, %v; want %d", name, got, err, want)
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
