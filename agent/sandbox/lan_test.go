package sandbox

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

func TestKernelLANAddressIsProbed(t *testing.T) {
	s := newStreet(t)
	for last, want := range map[byte]string{53: "<nil>", 100: "in use on the LAN", 1: "an address of this host"} {
		spec := s.spec(fmt.Sprint("box", last), "192.0.2.0/24", "", last)
		spec.Interfaces[0].Macvlan.LAN = true
		if err := s.Ensure(t.Context(), spec); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("192.0.2.%d: got %v, want %s", last, err, want)
		}
	}
}

// A change of the parents opens a new session, which must not happen in the failover of a floating IP.
func TestKernelParentsLackFloatingAddresses(t *testing.T) {
	host, err := nl.Open(newStreet(t).host.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	eth0, _ := must(host, "eth0")
	if err := host.SetFloating(eth0.Index, netip.MustParseAddr("192.0.2.77"), time.Hour); err != nil {
		t.Fatal(err)
	}
	if got, err := parentsOf(host); fmt.Sprint(got) != "[{eth0 [192.0.2.1/24]}]" {
		t.Errorf("got %v, %v", got, err)
	}
}
