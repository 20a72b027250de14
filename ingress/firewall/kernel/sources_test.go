package kernel

import (
	"fmt"
	"net/netip"
	"os/exec"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func TestKernelSourceRules(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	const subnet = "[172.30.0.0/24]"
	ofIPTables := map[string]string{
		"$T -A FORWARD -s 172.30.0.0/24 -j DROP":                                       subnet,
		"$T -A INPUT ! -s 172.30.0.0/24 -j DROP":                                       subnet,
		"$T -t nat -A POSTROUTING -s 172.30.0.0/24 -j SNAT --to 192.0.2.7":             subnet,
		"$T -t mangle -A PREROUTING -s 172.30.0.0/24 -j MARK --set-mark 7":             subnet,
		"$T -t nat -A POSTROUTING -s 172.30.0.0/24 ! -o docker0 -j MASQUERADE":         "",
		"$T -A OUTPUT -s 172.30.0.0/24 -j DROP; $T -A FORWARD -s 172.30.0.0/24":        "",
		"$T -N a; $T -A a -s 172.30.0.0/24 -j DROP; $T -A FORWARD -i eth0 -j a":        "",
		"$T -N a; $T -A a -s 172.30.0.0/24 -j DROP; $T -A FORWARD -i swarmnet+ -j a":   subnet,
		"$T -N DOCKER; $T -A DOCKER -s 172.30.0.0/24 -j DROP; $T -A FORWARD -j DOCKER": "",
	}
	inChain := func(kind, hook, rule string) string {
		return fmt.Sprintf(`nft 'table inet t { set s { type ipv4_addr; flags interval; elements = { 10.0.0.0/8, 172.30.0.0/24 }; }
			chain c { type %s hook %s priority 0; %s; }; }'`, kind, hook, rule)
	}
	ofNFT := map[string]string{
		inChain("filter", "forward", "ip saddr @s drop"):                               subnet,
		inChain("filter", "forward", "ip saddr != @s drop"):                            subnet,
		inChain("filter", "forward", "ip saddr { 172.30.0.7, 10.0.0.1 } reject"):       "[172.30.0.7/32]",
		inChain("filter", "forward", "ip saddr vmap { 172.30.0.7 : drop }"):            "[172.30.0.7/32]",
		inChain("filter", "input", "ip6 saddr fd00:1::/64 accept"):                     "[fd00:1::/64]",
		inChain("filter", "prerouting", "ip saddr 172.30.0.0/24 meta mark set 7"):      subnet,
		inChain("nat", "postrouting", "ip saddr 172.30.0.0/24 snat ip to 192.0.2.7"):   subnet,
		inChain("nat", "postrouting", "ip saddr 172.30.0.0/24 oifname wg0 masquerade"): subnet,
		inChain("filter", "forward", "ip saddr @s counter; ip daddr @s drop"):          "",
	}
	for tool, cases := range map[string]map[string]string{"iptables-nft": ofIPTables, "iptables-legacy": ofIPTables, "nft": ofNFT} {
		t.Run(tool, func(t *testing.T) {
			testenv.NeedsPrograms(t, tool)
			var lacks error
			kerneltest.NewNamespace(t).Do(func() error { lacks = exec.Command(tool, "-t", "nat", "-S").Run(); return nil })
			if lacks != nil && tool != "nft" {
				t.Skipf("needs %s: %v", tool, lacks)
			}
			for script, want := range cases {
				if got := sourceRulesAfter(t, "set -e; T='"+tool+" -w'; "+script); got != want {
					t.Errorf("%s: %q, want %q", script, got, want)
				}
			}
		})
	}
}

// sourceRulesAfter runs a script on a new host, and describes its rules by source address.
func sourceRulesAfter(t *testing.T, script string) (text string) {
	host := kerneltest.NewNamespace(t)
	sh(t, host, script)
	ns, err := netns.Open(host.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	for _, r := range SourceRules(t.Context(), ns, "swarmnet0", []netip.Prefix{netip.MustParsePrefix("172.30.0.0/24")}) {
		text += fmt.Sprint(r.Sources)
	}
	return text
}
