package kernel

import (
	"os/exec"
	"testing"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// A rule that guards loopback addresses, as kubelet's KUBE-FIREWALL does, drops no packet of another host.
func TestKernelLoopbackRulesAreNotBlamed(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	const kubelet = " -A INPUT ! -s 127.0.0.0/8 -d 127.0.0.0/8 " +
		"-m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DROP"
	const nft = "nft add table inet t; nft add chain inet t in '{ type filter hook input priority 0; }'; " +
		"nft add rule inet t in "
	for _, c := range []struct {
		tool, rule string
		blamed     bool
	}{
		{"iptables-nft", "iptables-nft" + kubelet, false},
		{"iptables-legacy", "iptables-legacy" + kubelet, false},
		{"iptables-nft", "iptables-nft -A INPUT -s 127.0.0.1 -j DROP", false},
		{"ip6tables-nft", "ip6tables-nft -A INPUT -d ::1 -j DROP", false},
		{"ip6tables-legacy", "ip6tables-legacy -A INPUT -s ::1 -j DROP", false},
		{"nft", nft + "iif != lo ip daddr 127.0.0.0/8 drop", false},
		{"nft", nft + "ip6 saddr ::1 drop", false},
		{"iptables-nft", "iptables-nft -A INPUT ! -s 127.0.0.0/8 -j DROP", true},
		{"iptables-legacy", "iptables-legacy -A INPUT ! -s 127.0.0.0/8 -j DROP", true},
		{"iptables-legacy", "iptables-legacy -A INPUT -s 64.0.0.0/2 -j DROP", true},
		{"nft", nft + "ip saddr 64.0.0.0/2 drop", true},
	} {
		t.Run(c.tool, func(t *testing.T) {
			testenv.NeedsPrograms(t, c.tool)
			host := kerneltest.NewNamespace(t)
			list := exec.Command(c.tool, "-S")
			if c.tool == "nft" {
				list = exec.Command(c.tool, "list", "ruleset")
			}
			var lacks error
			host.Do(func() error { lacks = list.Run(); return nil })
			if lacks != nil {
				t.Skipf("needs %s: %v", c.tool, lacks)
			}
			sh(t, host, c.rule)
			ns, err := netns.Open(host.Path)
			if err != nil {
				t.Fatal(err)
			}
			defer ns.Close()
			chains, err := AllChains(t.Context(), ns, Input)
			if err != nil || len(chains) != 1 {
				t.Fatalf("%v: %v", chains, err)
			}
			blocks := chains[0].BlocksIn([]firewall.Port{{Number: 4747, Protocol: "tcp"}}, "eth0")
			if len(blocks) > 0 != c.blamed {
				t.Errorf("after %s, these are blamed: %+v", c.rule, blocks)
			}
		})
	}
}
