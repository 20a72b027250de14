package labtest

import (
	"os"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/lab"
)

// HostsEnv is an environment variable that changes every lab of the tests. It has words with commas between them:
//
//	nat        all nodes are behind 1:1 NAT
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
		case word == "nat":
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
			t.Fatalf("%s: %q is not nat, encrypted, iptables or nft", HostsEnv, word)
		}
		t.Logf("%s has %s", HostsEnv, word)
	}
}
