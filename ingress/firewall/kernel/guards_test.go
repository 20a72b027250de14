package kernel

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func guardedBy(t *testing.T, script string) string {
	host := kerneltest.NewNamespace(t)
	sh(t, host, script)
	return fmt.Sprint(NewGuards(Config{HostNS: host.Path, Link: "swarmnet0"}).Addrs(t.Context()))
}

func TestKernelGuardsInIptables(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	const guard = "raw -d $A ! -i docker0 -j DROP"
	for _, c := range []struct {
		name, rules string
		isGuard     bool
	}{
		{"Docker 28.2", guard, true},
		{"another trusted interface", "raw -d $A -i eth1 -j ACCEPT;" + guard, true},
		{"our link is trusted", "raw -d $A -i swarmnet0 -j ACCEPT;" + guard, false},
		{"our link is exempt", "raw -i swarmnet0 -j ACCEPT;" + guard, false},
		{"Docker 28.0", "raw -d $A ! -i docker0 -p tcp --dport 80 -j DROP", false},
		{"a ban", "raw -d $A -j DROP", false},
	} {
		for _, tool := range []string{"iptables-nft", "ip6tables-nft", "iptables-legacy", "ip6tables-legacy"} {
			t.Run(c.name+"/"+tool, func(t *testing.T) {
				testenv.NeedsPrograms(t, tool)
				var lacks error
				kerneltest.NewNamespace(t).Do(func() error { lacks = exec.Command(tool, "-t", "raw", "-S").Run(); return nil })
				if lacks != nil {
					t.Skipf("needs %s: %v", tool, lacks)
				}
				addr, want := "172.17.0.2", "[]"
				if tool[2] == '6' {
					addr = "fd00:9::2"
				}
				if c.isGuard {
					want = "[" + addr + "]"
				}
				script := fmt.Sprintf(`set -e; A=%s; raw() { %s -t raw -A PREROUTING "$@"; }; %s`, addr, tool, c.rules)
				if got := guardedBy(t, script); got != want {
					t.Errorf("guarded are %s, want %s", got, want)
				}
			})
		}
	}
}

// Docker 29 can use nftables instead.
func TestKernelGuardsInNftables(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	testenv.NeedsPrograms(t, "nft")
	for _, c := range []struct{ priority, trusted, want string }{
		{"raw", "docker0", "[172.17.0.2]"},
		{"raw", "docker0, eth1", "[172.17.0.2]"},
		{"raw", "docker0, swarmnet0, wg0", "[]"},
		{"filter", "docker0", "[]"}, // after NAT, another source would not help
	} {
		script := fmt.Sprintf(`nft 'table ip docker-bridges { chain early { type filter hook prerouting priority %s;
			ip daddr 172.17.0.2 iifname != { %s } counter drop; }; }'`, c.priority, c.trusted)
		if got := guardedBy(t, script); got != c.want {
			t.Errorf("%+v: guarded are %s", c, got)
		}
	}
}
