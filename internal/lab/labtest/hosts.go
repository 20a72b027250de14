package labtest

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// HostsEnv is an environment variable that changes every lab of the tests. It has words with commas between them:
//
//	nat        all nodes are behind 1:1 NAT
//	cloud      all nodes outside homes are in a private network, with /32 addresses and 1:1 NAT
//	slow       the lines of homes and other workers have a round trip of 0.9 s
//	pppoe      all homes are behind PPPoE
//	encrypted  all overlay networks of the cluster are encrypted
//	iptables   every node masquerades all packets, by iptables
//	nft        the same by nftables
const HostsEnv = "SWARMNET_UNDERLAY"

// masquerades are the commands for a catch-all masquerade, by their words in HostsEnv.
var masquerades = map[string]string{
	"iptables": "iptables -t nat -A POSTROUTING -j MASQUERADE",
	"nft": "nft 'add table inet vpn; add chain inet vpn out { type nat hook postrouting priority 100; }; " +
		"add rule inet vpn out masquerade'",
}

func hostWords() []string {
	return strings.FieldsFunc(os.Getenv(HostsEnv), func(r rune) bool { return r == ',' })
}

// SlowLine is the line of the word slow.
var SlowLine = lab.Line{RoundTrip: 900 * time.Millisecond}

// withHosts applies the words of HostsEnv that concern the configuration of a lab.
func withHosts(c lab.Config) lab.Config {
	for _, word := range hostWords() {
		switch word {
		case "nat":
			c.NAT = []string{lab.AllNodes}
		case "cloud":
			c.Cloud = true
		case "slow":
			c.Line = SlowLine
		case "pppoe":
			c.Homes = slices.Clone(c.Homes)
			for i := range c.Homes {
				c.Homes[i].PPPoE = true
			}
		}
	}
	return c
}

// changeHosts applies the words of HostsEnv that concern a running lab.
func changeHosts(t *testing.T, l *lab.Lab, c lab.Config) {
	t.Helper()
	run := func(node, script string) {
		if r, err := l.Run(t.Context(), node, "sh", "-ec", script); err != nil || r.Code != 0 {
			t.Fatalf("%s: %s: %v %s", node, script, err, r.Stderr)
		}
	}
	for _, word := range hostWords() {
		switch {
		case slices.Contains([]string{"nat", "cloud", "slow", "pppoe"}, word):
		case word == "encrypted":
			if !c.NoCluster {
				run("n1", "swarmnet cluster update --encrypt-all")
			}
		case masquerades[word] != "":
			nodes, err := l.Nodes()
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range nodes {
				if n.Name != lab.Outside {
					run(n.Name, masquerades[word])
				}
			}
		default:
			t.Fatalf("%s: %q is not nat, cloud, slow, pppoe, encrypted, iptables or nft", HostsEnv, word)
		}
		t.Logf("%s has %s", HostsEnv, word)
	}
}
