package affinity

import (
	"fmt"
	"net/netip"
	"testing"
)

// Nodes of different versions must agree. The kernel's tests compare Bucket with nftables.
func TestHashesNeverChange(t *testing.T) {
	got := fmt.Sprintf("%d %x", Bucket(netip.MustParseAddr("192.0.2.100")), Score(Seed("web/1"), 7))
	if want := "1136 dddb6b27dbbb6073"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
