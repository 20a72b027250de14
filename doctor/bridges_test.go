package doctor

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

func withBridge() Facts {
	return Facts{
		HostLink: "swarmnet0", DefaultLink: "eth0",
		FabricAddrs: []netip.Addr{netip.MustParseAddr("169.254.77.2"), netip.MustParseAddr("fd00:5377:6d00::2")},
		Bridges:     []Bridge{{Network: "jail", Subnet: netip.MustParsePrefix("172.30.0.0/24")}},
	}
}

// listed returns a chain with rules that are separated by semicolons.
func listed(name, rules string) firewall.Chain {
	return firewall.Listed("ip", name, "-A "+name+" "+strings.ReplaceAll(rules, "; ", "\n-A "+name+" "))
}

func TestRulesThatMissABridge(t *testing.T) {
	for _, c := range []struct {
		chain, rules string
		misses       bool
	}{
		{"FORWARD", "-s 169.254.77.2/32 -j DROP", true},
		{"INPUT", "! -s 169.254.77.2/32 -j DROP", true},
		{"POSTROUTING", "-s 169.254.77.2/32 -j SNAT --to-source 192.0.2.7", true},
		{"FORWARD", "-s 172.30.0.0/24 -j DROP; -s 169.254.77.2/32 -j ACCEPT", true},
		{"FORWARD", "-s 169.254.77.0/30 -j DROP; -s 172.30.0.7/32 -j DROP", true},
		{"FORWARD", "-s 172.30.0.0/24 -j DROP; -s 169.254.77.2/32 -j DROP", false},
		{"FORWARD", "-s 172.30.0.0/24 -j DROP", false},
		{"FORWARD", "-s 169.254.0.0/16 -j DROP", false},
		{"FORWARD", "-i eth0 -s 169.254.77.2/32 -j DROP", false},
		{"FORWARD", "-s 169.254.77.2/32 -j LOG", false},
	} {
		f := withBridge()
		f.SourceRules = listed(c.chain, c.rules).SourceRules(f.HostLink)
		got := MissedRules(f)
		if AnyWrong(got) != c.misses || got != nil && !strings.Contains(got[0].Cure, "for the source 172.30.0.0/24") {
			t.Errorf("%s: %+v", c.rules, got)
		}
		f.Bridges[0].Routed = true
		if got := MissedRules(f); got != nil {
			t.Errorf("%s without masquerading: %+v", c.rules, got)
		}
	}
}

func TestGuardsOfLinkLocalAddresses(t *testing.T) {
	const guard = "-d 169.254.0.0/16 -j REJECT"
	for _, c := range []struct{ chain, rules, cure string }{
		{"OUTPUT", guard, "`iptables -I OUTPUT -d 169.254.77.2 -j ACCEPT`"},
		{"OUTPUT", "-d 169.254.77.2/32 -j ACCEPT; " + guard, ""},
		{"OUTPUT", "-d 169.254.77.2/32 -p tcp --dport 80 -j ACCEPT; " + guard, "-I OUTPUT"},
		{"OUTPUT", "-o lo -j ACCEPT; " + guard, ""},
		{"OUTPUT", "-o eth0 " + guard, ""},
		{"OUTPUT", "-d 169.254.200.200/32 -j REJECT", ""},
		{"FORWARD", guard, "add `! -o swarmnet0` to that rule"},
		{"FORWARD", "! -o swarmnet0 " + guard, ""},
		{"FORWARD", "-i docker0 " + guard, ""},
		{"FORWARD", "-s 172.17.0.0/16 " + guard, ""},
		{"FORWARD", "-p tcp --dport 5432 " + guard, ""},
		{"FORWARD", "-d 169.254.77.2/32 -j DROP", ""},
	} {
		f := withBridge()
		if chains := []firewall.Chain{listed(c.chain, c.rules)}; c.chain == "OUTPUT" {
			f.Outgoing = chains
		} else {
			f.Forwarding = chains
		}
		got := linkLocalGuards(f)
		if AnyWrong(got) != (c.cure != "") || len(got) > 1 || !strings.Contains(fmt.Sprint(got), c.cure) {
			t.Errorf("%s %s: %+v", c.chain, c.rules, got)
		}
	}
}
