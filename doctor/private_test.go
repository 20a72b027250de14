package doctor

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// A rule that misses the port matters only if clients on the public interface reach it.
func TestPrivatePortIsExposedOnlyOnThePublicInterface(t *testing.T) {
	addr := netip.MustParseAddr("100.64.0.1")
	drop := firewall.Rule{Action: firewall.Drop, Ports: [2]uint16{8082, 8082}}
	for link, want := range map[string]int{"wg0": 0, "eth0": 1} {
		f := Facts{DefaultLink: "eth0", HostLink: "swarmnet0"}
		f.Incoming = []firewall.Chain{{Family: "inet", Table: "filter", Name: "input", Rules: []firewall.Rule{drop}}}
		f.Published = []firewall.Published{{Protocol: "tcp", Number: 8082, Target: 80, HostIP: addr, Private: true,
			To: netip.MustParseAddrPort("169.254.77.2:20000")}}
		f.Objects.Private = []ingress.PrivateRange{{At: []ingress.HostAddr{{Addr: addr, Interface: link}}}}
		if got := exposedPorts(f); len(got) != want {
			t.Errorf("on %s: %v", link, got)
		}
	}
}
