package firewall

import (
	"net/netip"
	"strings"
	"testing"
)

// The tests of clusters cover nftables and ufw with real clients. These are the rules of iptables-legacy.
func TestDecideFollowsOneClient(t *testing.T) {
	const closed, toPort = "-P INPUT DROP\n", " -p tcp -m tcp --dport 80 "
	for rules, want := range map[string]string{
		"-A INPUT -s 203.0.113.0/24 -j DROP":                                              "dropped",
		"-A INPUT ! -s 203.0.113.0/24 -j DROP":                                            "admitted",
		"-A INPUT -d 192.0.2.9/32 -j DROP":                                                "admitted",
		"-A INPUT -s 203.0.113.0/24 -m set --match-set banned src -j DROP":                "perhaps admitted",
		closed + "-A INPUT -s 198.51.100.0/24" + toPort + "-j ACCEPT":                     "dropped",
		closed + "-A INPUT -s 203.0.113.7/32" + toPort + "-m state --state NEW -j ACCEPT": "admitted",
		closed + "-A INPUT" + toPort + "-m limit --limit 1/sec -j ACCEPT":                 "perhaps dropped",
		closed + "-A INPUT -i eth1 -j ACCEPT":                                             "dropped",
		"-A INPUT -j a\n-A a -m addrtype --dst-type LOCAL -j RETURN\n-A a -j DROP":        "admitted",
		"-A INPUT -j a\n-A a -m addrtype ! --dst-type LOCAL -j RETURN\n-A a -j DROP":      "perhaps admitted",
	} {
		h := Host{Incoming: []Chain{Listed("ip", "INPUT", rules)}, Outside: "eth0", Link: "swarmnet0"}
		p := Published{Protocol: "tcp", Number: 80, To: netip.MustParseAddrPort("169.254.77.2:80")}
		d := h.Decide(p, netip.MustParseAddr("203.0.113.7"), netip.MustParseAddr("192.0.2.1"))
		if (d.DroppedBy != "") != strings.HasSuffix(want, "dropped") || (d.DependsOn != "") != strings.HasPrefix(want, "perhaps") {
			t.Errorf("%q: %+v, want %s", rules, d, want)
		}
	}
}
