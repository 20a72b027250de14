package kernel

import (
	"io/fs"
	"slices"
	"testing"
)

// The limits belong to the whole machine, so this test uses a table instead of the kernel. The host has no IPv6.
func TestNeighbourLimitsAreOnlyRaised(t *testing.T) {
	const dir = "net/ipv4/neigh/default/"
	host := map[string]string{dir + "gc_thresh2": "512", dir + "gc_thresh3": "1000000"}
	got := LowNeighbourLimits(func(key string) (string, error) {
		if v, ok := host[key]; ok {
			return v, nil
		}
		return "", fs.ErrNotExist
	})
	if want := [][2]string{{dir + "gc_thresh2", "32768"}}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
