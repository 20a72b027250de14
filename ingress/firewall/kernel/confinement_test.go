package kernel

import (
	"fmt"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// confinedAfter runs a script on a host, and returns the families in which the fabric's address is confined then.
func confinedAfter(t *testing.T, host *kerneltest.NS, c *Confinement, script string) (families string) {
	t.Helper()
	sh(t, host, "set -e; "+script)
	c.checkedAt = time.Time{}
	host.Do(func() error {
		if c.Has(netip.MustParseAddr("169.254.77.2")) {
			families += "4"
		}
		if c.Has(netip.MustParseAddr("fd00:5377:6d00::2")) {
			families += "6"
		}
		return nil
	})
	return families
}

// needsTool skips a test if the kernel lacks the tables of a firewall's program.
func needsTool(t *testing.T, tool string) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	testenv.NeedsPrograms(t, tool)
	var lacks error
	kerneltest.NewNamespace(t).Do(func() error { lacks = exec.Command(tool, "-t", "mangle", "-S").Run(); return nil })
	if lacks != nil && tool != "nft" {
		t.Skipf("needs %s: %v", tool, lacks)
	}
}

// A missed kill switch leaks DNS queries. A rule that is taken for one may cut containers off from their name server.
func TestKernelConfinement(t *testing.T) {
	ofIPTables := map[string]string{
		"$T -A FORWARD -s 169.254.77.2 -j DROP":                                                      "4",
		"$T -A FORWARD -s 169.254.77.2 ! -o wg0 -j REJECT":                                           "4",
		"$T -A FORWARD -s 169.254.77.2 -o wg0 -j ACCEPT; $T -A FORWARD -s 169.254.77.2 -j DROP":      "4",
		"$T -A FORWARD -s 169.254.77.2 ! -d 10.0.0.0/8 -j DROP":                                      "4",
		"$T -t mangle -A PREROUTING -s 169.254.77.0/30 -j MARK --set-mark 7":                         "4",
		"$T -N a; $T -A a -o wg0 -j RETURN; $T -A a -j DROP; $T -A FORWARD -s 169.254.77.2 -j a":     "4",
		"$T -A FORWARD -i swarmnet0 ! -o wg0 -j DROP":                                                "4",
		"$T -A FORWARD -i swarmnet0 -o eth1 -j DROP":                                                 "",
		"$T -A FORWARD -i swarmnet0 ! -d 10.0.0.0/8 -p tcp -j DROP":                                  "",
		"$T -A FORWARD -i swarmnet0 -m conntrack --ctstate INVALID -j DROP":                          "",
		"$T -A FORWARD -s 169.254.77.2 -d 10.0.0.0/8 -j DROP":                                        "",
		"$T -A FORWARD -s 169.254.77.2 -p tcp --dport 25 -j DROP":                                    "",
		"$T -A FORWARD -i eth0 -s 169.254.0.0/16 -j DROP; $T -A INPUT -s 169.254.77.2 -j DROP":       "",
		"$T -A FORWARD -s 169.254.77.2 -j ACCEPT; $T -A FORWARD -s 169.254.0.0/16 -j DROP":           "",
		"$T -A FORWARD -i swarmnet0 -p udp --dport 53 -j ACCEPT; $T -A FORWARD -i swarmnet0 -j DROP": "",
		"$T -N a; $T -A a -s 169.254.77.2 -j DROP; $T -A FORWARD -p tcp -j a":                        "",
		"$T -P FORWARD DROP; $T -A FORWARD ! -i docker0 -o docker0 -j DROP; $T -A FORWARD -j REJECT": "",
	}
	inForward := func(rules string) string {
		return fmt.Sprintf(`nft 'table inet t { set s { type ipv4_addr; elements = { 192.0.2.7 }; }
			chain c { type filter hook forward priority 0; %s; }; }'`, rules)
	}
	ofNFT := map[string]string{
		inForward("ip saddr 169.254.77.2 drop"):                         "4",
		inForward("ip6 saddr fd00:5377:6d00::2 oifname eth0 drop"):      "6",
		inForward("iifname swarmnet0 oifname != wg0 drop"):              "46",
		inForward("iifname { swarmnet0, docker0 } oifname != wg0 drop"): "46",
		inForward("ip saddr 169.254.77.2 meta mark set 7"):              "4",
		inForward("ip saddr { 169.254.77.2, 172.30.0.0/24 } drop"):      "4",
		inForward("ip saddr { 169.254.77.3, 172.30.0.0/24 } drop"):      "",
		inForward("ip saddr != { 169.254.77.2, 172.30.0.0/24 } drop"):   "",
		inForward("ip saddr 169.254.77.2 ct mark set 7 accept"):         "4",
		inForward("ip saddr 169.254.77.2 meta mark 7 counter"):          "",
		inForward("iifname swarmnet0 meta nfproto ipv6 drop"):           "6",
		inForward("iifname swarmnet0 ip daddr @s drop"):                 "",
		inForward("iifname swarmnet0 ip saddr @s drop"):                 "",
		inForward("ip saddr @s accept; ip saddr 169.254.77.2 drop"):     "4",
		inForward("iifname swarmnet0 accept; iifname swarmnet0 reject"): "",
		"ip rule add from 169.254.77.2 lookup 7":                        "4",
		"ip -6 rule add iif swarmnet0 lookup 7":                         "6",
		"ip rule add from 169.254.77.2 to 10.0.0.0/8 lookup 7":          "",
		"ip rule add not from 169.254.77.2 lookup 7":                    "",
		"ip rule add not fwmark 51820 lookup 51820":                     "", // the host's own queries take that tunnel, too
	}
	for tool, cases := range map[string]map[string]string{"iptables-nft": ofIPTables, "iptables-legacy": ofIPTables, "nft": ofNFT} {
		t.Run(tool, func(t *testing.T) {
			needsTool(t, tool)
			for script, want := range cases {
				got := confinedAfter(t, kerneltest.NewNamespace(t), NewConfinement("swarmnet0"), "T='"+tool+" -w'; "+script)
				if got != want {
					t.Errorf("%s: confined in %q, want %q", script, got, want)
				}
			}
		})
	}
}

// Queries must not pay for the host's rules while these stand still, even if their counters move.
func TestKernelConfinementReadsRulesOnlyAfterAChange(t *testing.T) {
	for _, tool := range []string{"iptables-nft", "iptables-legacy"} {
		t.Run(tool, func(t *testing.T) {
			needsTool(t, tool)
			host, c := kerneltest.NewNamespace(t), NewConfinement("swarmnet0")
			expect := func(script, want string) {
				t.Helper()
				if got := confinedAfter(t, host, c, "T='"+tool+" -w'; "+script); got != want {
					t.Fatalf("after %s: confined in %q, want %q", script, got, want)
				}
			}
			expect("ip link set lo up; $T -A OUTPUT -p udp; $T -A FORWARD -s 169.254.77.3 -j DROP", "")
			expect("$T -R FORWARD 1 -s 169.254.77.2 -j DROP", "4")
			read := &c.chains[0]
			expect("bash -c 'echo >/dev/udp/127.0.0.1/9'", "4")
			if read != &c.chains[0] {
				t.Error("the rules were read again")
			}
			expect("$T -F FORWARD", "")
			expect("ip rule add from 169.254.77.2 blackhole", "4")
		})
	}
}
