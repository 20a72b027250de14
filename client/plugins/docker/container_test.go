package docker

import "testing"

// The engine's events name a signal by its number.
func TestStopSignalHasItsNumber(t *testing.T) {
	for name, want := range map[string]string{"": "15", "quit": "3", "9": "9", "SIGRTMIN+3": "37", "RTMAX-1": "63", "CLD": "17"} {
		if got := signalNumber(name); got != want {
			t.Errorf("%q is %s, want %s", name, got, want)
		}
	}
}
