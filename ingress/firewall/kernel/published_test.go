package kernel

import (
	"cmp"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// judgePort runs a script on a new host, and describes what its rules do to a port that is published as 8080:80.
func judgePort(t *testing.T, script string) string { return judgePortAt(t, script, netip.Addr{}) }

// judgePortAt is judgePort for a port on one address. The host has 192.0.2.1 on eth0, and 10.0.0.1 on eth1.
func judgePortAt(t *testing.T, script string, hostIP netip.Addr) string {
	host := kerneltest.NewNamespace(t)
	sh(t, host, script)
	ns, err := netns.Open(host.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	at := func(hook Hook) []firewall.Chain {
		chains, err := AllChains(t.Context(), ns, hook)
		if err != nil {
			t.Fatal(err)
		}
		return chains
	}
	links := map[netip.Addr]string{netip.MustParseAddr("192.0.2.1"): "eth0", netip.MustParseAddr("10.0.0.1"): "eth1"}
	h := firewall.Host{Incoming: at(Input), Forwarding: at(Forward), Outside: cmp.Or(links[hostIP], "eth0"), Link: "swarmnet0",
		LinkOfAddr: links}
	p := firewall.Published{Protocol: "tcp", Number: 8080, Target: 80, HostIP: hostIP,
		To: netip.MustParseAddrPort("169.254.77.2:8080")}
	if c, found := h.Forgotten(p); found {
		return fmt.Sprint("forgotten, open to ", c.OpenTo)
	}
	if b, found := h.Bypassed(p); found {
		return b.Why
	}
	if h.Restriction(p) != "" {
		return "restricted"
	}
	return "nothing"
}

func TestKernelRulesThatMissAPublishedPort(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	const prelude = `set -e; $T -N DOCKER-USER; $T -A FORWARD -j DOCKER-USER
		input() { $T -A INPUT -p tcp "$@"; }; user() { $T -A DOCKER-USER -p tcp "$@"; }; `
	const closed = "$T -P INPUT DROP; "
	cases := [][2]string{
		{"input --dport 8080 -j DROP", "restricted"},
		{"input --dport 8081 -j DROP", "nothing"},
		{"input -m multiport --dports 1:5,22,8000:8090 -j DROP", "restricted"},
		{"input -m multiport --dports 22,8090 -j DROP", "nothing"},
		{closed, "forgotten, open to []"},
		{closed + "input -s 192.0.2.2 -j ACCEPT", "open to [192.0.2.2]"},
		{closed + "input -s 192.0.2.9 -m multiport --dports 80,8080 -j REJECT", "forgotten"},
		{closed + "input -s 192.0.2.0/25 -j ACCEPT", "open to [192.0.2.0/25]"},
		{closed + "input -s 192.0.2.0/25 -m multiport --dports 22,1024:65535 -j ACCEPT", "open to [192.0.2.0/25]"},
		{closed + "input -s 192.0.2.0/25 -m multiport --dports 20000:65535,8080 -j ACCEPT", "restricted"},
		{closed + "input -m iprange --src-range 10.0.0.2-10.0.0.9 -j ACCEPT", "open to [clients that pass rule 1 of chain INPUT"},
		{closed + "input -i eth1 -j ACCEPT", "open to [clients on eth1]"},
		{closed + "input -i eth1 --dport 8080 -j ACCEPT", "restricted"},
		{closed + "input -i swarmnet0 --dport 8080 -j ACCEPT", "open to []"},
		{"input ! -s 10.0.0.0/24 -j DROP", "open to [10.0.0.0/24]"},
		{closed + "input ! -s 10.0.0.0/24 -j DROP", "open to []"},
		{"$T -N lan; input -j lan; $T -A lan -s 10.0.0.0/24 -j RETURN; $T -A lan -j DROP", "open to [10.0.0.0/24]"},
		{"input -s 10.0.0.0/24 -j DROP", "nothing"},
		{closed + "input -s 192.0.2.2 --dport 8080 -j ACCEPT", "restricted"},
		{closed + "input --dport 8080 -j ACCEPT", "nothing"},
		{"user -i eth0 -s 192.0.2.9 -j DROP", "nothing"},
		{"user -i eth0 ! -s 192.0.2.9 -j DROP", "restricted"},
		{"user --dport 8080 -j DROP", "restricted"},
		{"user ! --dport 8080 -j DROP", "nothing"},
		{"user --dport 80 -j DROP", "container's port"},
		{"user -d 172.16.0.0/12 --syn -j DROP", "container's address"},
		{"user -d 192.0.2.1 --dport 8080 -j DROP", "to 169.254.77.2:8080"},
		{"user -d 169.254.64.0/18 --dport 8080 -j DROP", "restricted"},
		{"user -m conntrack --ctorigdstport 8080 -j DROP", "restricted"},
		{"user -i eth0 -m conntrack --ctorigdstport 8081 -j DROP", "nothing"},
		{"user -o swarmnet0 -j ACCEPT; user --dport 8080 -j DROP", "accepts the packets first"},
		{"user --dport 8080 -j ACCEPT; user -o swarmnet0 -j DROP", "nothing"},
	}
	for _, tool := range []string{"iptables-nft", "iptables-legacy"} {
		t.Run(tool, func(t *testing.T) {
			testenv.NeedsPrograms(t, tool)
			var lacks error
			kerneltest.NewNamespace(t).Do(func() error { lacks = exec.Command(tool, "-S").Run(); return nil })
			if lacks != nil {
				t.Skipf("needs %s: %v", tool, lacks)
			}
			for _, c := range cases {
				if got := judgePort(t, "T='"+tool+" -w'; "+prelude+c[0]); !strings.Contains(got, c[1]) {
					t.Errorf("%s: %q, want %q", c[0], got, c[1])
				}
			}
		})
	}
}

// A rule for all ports is meant for a port only if that is on a private address, and the rule admits its neighbours.
func TestKernelRulesThatAdmitSomeClientsToAllPorts(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	testenv.NeedsPrograms(t, "nft", "ip")
	const byRule = "open to [clients that pass rule 1 of chain in of table inet own]"
	for _, c := range []struct{ rules, onAll, onPrivate string }{
		{"ip saddr 10.0.0.0/24 accept", "open to [10.0.0.0/24]", "restricted"},
		{"ip saddr 10.9.0.0/24 accept", "open to [10.9.0.0/24]", "open to [10.9.0.0/24]"},
		{"ip6 saddr fd00::/64 accept", "open to []", "open to []"},
		{"ip saddr @friends accept", byRule, "restricted"},
		{"ip saddr { 10.0.0.0/24, 10.9.0.0/24 } accept", byRule, "restricted"},
		{"ip saddr != @friends drop; accept", byRule, "nothing"},
		{"ip saddr @friends drop; accept", "nothing", "nothing"},
		{"ip saddr 10.0.0.0/24 goto trusted", "open to [10.0.0.0/24]", "restricted"},
		{"ip saddr 10.0.0.0/24 tcp dport { 22, 1024-65535 } accept", "open to [10.0.0.0/24]", "restricted"},
		{"tcp dport { 22, 1024-65535 } accept", "nothing", "nothing"},
		{"iifname eth1 goto trusted", "open to [clients on eth1]", "nothing"},
		{"iif eth1 accept", byRule, "restricted"},
		{"ip daddr 10.0.0.1 accept", byRule, "restricted"},
	} {
		script := `ip link add eth1 type veth; nft 'table inet own { set friends { type ipv4_addr; }; chain trusted { accept; }
			chain in { type filter hook input priority 0; policy drop; ` + c.rules + `; }; }'`
		for at, want := range map[netip.Addr]string{{}: c.onAll, netip.MustParseAddr("10.0.0.1"): c.onPrivate} {
			if got := judgePortAt(t, script, at); !strings.Contains(got, want) {
				t.Errorf("%s, at %v: %q, want %q", c.rules, at, got, want)
			}
		}
	}
}
