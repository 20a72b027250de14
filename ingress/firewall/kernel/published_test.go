package kernel

import (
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
func judgePort(t *testing.T, script string) string {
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
	h := firewall.Host{Incoming: at(Input), Forwarding: at(Forward), Outside: "eth0", Link: "swarmnet0"}
	p := firewall.Published{Protocol: "tcp", Number: 8080, Target: 80, To: netip.MustParseAddrPort("169.254.77.2:8080")}
	if rule, _ := h.Forgotten(p); rule != "" {
		return "forgotten"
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
		{closed, "forgotten"},
		{closed + "input -s 192.0.2.2 -j ACCEPT", "forgotten"},
		{closed + "input -s 192.0.2.9 -m multiport --dports 80,8080 -j REJECT", "forgotten"},
		{closed + "input -s 192.0.2.0/25 -j ACCEPT", "restricted"},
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
