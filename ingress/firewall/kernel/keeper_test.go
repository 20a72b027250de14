package kernel

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// sh runs a command line in the host's namespace and returns its output.
func sh(t *testing.T, host *kerneltest.NS, line string) string {
	t.Helper()
	var out []byte
	var err error
	host.Do(func() error { out, err = exec.Command("sh", "-c", line).CombinedOutput(); return nil })
	if err != nil {
		t.Fatalf("%s: %v: %s", line, err, out)
	}
	return strings.TrimSpace(string(out))
}

// TestKernelKeeper changes iptables as administrators do. iptables-nft and iptables-legacy must end with the same
// rules.
func TestKernelKeeper(t *testing.T) {
	kerneltest.Require(t, kerneltest.NFTables)
	for _, tool := range []string{"iptables-nft", "ip6tables-nft", "iptables-legacy", "ip6tables-legacy"} {
		t.Run(tool, func(t *testing.T) {
			host := kerneltest.NewNamespace(t)
			testenv.NeedsPrograms(t, tool)
			var lacks error
			host.Do(func() error { lacks = exec.Command(tool, "-S").Run(); return nil })
			if lacks != nil {
				t.Skipf("this kernel lacks %s: %v", tool, lacks)
			}
			cfg := Config{HostNS: host.Path, Link: "swarmnet0"}
			k := New(cfg)
			pass := func() []string {
				k.lastRead = k.lastRead.Add(-fullLook) // iptables-legacy causes no events
				ctx, p := plan.Follow(context.Background())
				// If it is off, it reports that FORWARD drops packets.
				if err := k.Ensure(ctx); (err != nil) != k.cfg.Off {
					t.Fatal(err)
				}
				return p.Lines()
			}
			has := func(when string, want ...string) {
				t.Helper()
				changed := len(pass()) > 0
				got := strings.Split(sh(t, host, tool+" -S FORWARD"), "\n")[1:]
				if !slices.Equal(got, want) {
					t.Errorf("%s: FORWARD has\n%s\nwant\n%s", when, strings.Join(got, "\n"), strings.Join(want, "\n"))
				}
				if lines := pass(); len(lines) > 0 {
					t.Errorf("%s: after a pass that changed something (%v), another does %q", when, changed, lines)
				}
			}
			in, out := "-A FORWARD -i swarmnet0 -m comment --comment swarmnet -j ACCEPT", "-A FORWARD -o swarmnet0 -m comment --comment swarmnet -j ACCEPT"
			if lines := pass(); len(lines) > 0 {
				t.Errorf("a host without a firewall gets %q", lines)
			}
			sh(t, host, tool+" -A FORWARD -p tcp --dport 25 -j DROP")
			has("nothing is dropped but what is meant", "-A FORWARD -p tcp -m tcp --dport 25 -j DROP")
			sh(t, host, tool+" -P FORWARD DROP")
			has("a policy", "-A FORWARD -p tcp -m tcp --dport 25 -j DROP", in, out)
			sh(t, host, tool+" -F FORWARD")
			has("flushed", in, out)
			sh(t, host, tool+" -I FORWARD -j DROP")
			has("a drop before ours", in, out, "-A FORWARD -j DROP")
			sh(t, host, tool+"-save > /dev/null; "+tool+"-save | "+tool+"-restore")
			has("saved and loaded", in, out, "-A FORWARD -j DROP")
			sh(t, host, tool+" -D FORWARD -j DROP; "+tool+" -P FORWARD ACCEPT")
			has("the firewall is off")
			sh(t, host, tool+" -P FORWARD DROP")
			has("and on", in, out)
			k = New(Config{HostNS: host.Path, Link: "swarmnet0", Off: true})
			has("switched off")
			k = New(cfg)
			has("switched on", in, out)
			if err := k.Remove(context.Background()); err != nil {
				t.Fatal(err)
			}
			if got := sh(t, host, tool+" -S FORWARD"); got != "-P FORWARD DROP" {
				t.Errorf("removed, there is %s", got)
			}
		})
	}
}

// The administrator's own chain must not be changed. The Keeper reports the drop and the rule that it needs, until that
// rule exists.
func TestKernelAdminsTable(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	testenv.NeedsPrograms(t, "nft")
	host := kerneltest.NewNamespace(t)
	k := New(Config{HostNS: host.Path, Link: "swarmnet0", Underlay: func() string { return "eth0" }})
	if err := k.Ensure(context.Background()); err != nil {
		t.Error(err)
	}
	sh(t, host, "nft add table inet own; nft add chain inet own f '{ type filter hook forward priority 0; policy drop; }'")
	err := k.Ensure(context.Background())
	if err == nil || !strings.Contains(err.Error(), "nft insert rule inet own f iifname swarmnet0 accept") {
		t.Fatalf("a drop of the admin's: %v", err)
	}
	if rules := sh(t, host, "nft list chain inet own f"); strings.Contains(rules, "swarmnet") {
		t.Errorf("it was changed: %s", rules)
	}
	sh(t, host, "nft insert rule inet own f iifname swarmnet0 accept; nft insert rule inet own f oifname swarmnet0 accept")
	if err := k.Ensure(context.Background()); err != nil {
		t.Errorf("with the line: %v", err)
	}
}

// Rules with sets are read element by element. A port in none of them is closed.
func TestKernelRulesWithSets(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	testenv.NeedsPrograms(t, "nft")
	host := kerneltest.NewNamespace(t)
	sh(t, host, `nft -f - <<'END'
table inet own {
	chain lan {
		tcp dport vmap { 5000 : accept, 5001 : drop }
	}
	chain in {
		type filter hook input priority 0; policy drop;
		ct state { established, related } accept
		iif lo accept
		iifname { "wg0", "wg1" } accept
		iifname vmap { "eth0" : jump lan, "eth1" : accept }
		meta l4proto { icmp, ipv6-icmp } accept
		tcp dport { 22, 4747 } accept
		tcp dport { 2377 } accept
		udp dport { 53, 7900-7950 } accept
		meta l4proto { tcp, udp } th dport { 80, 443 } accept
	}
}
END`)
	ns, err := netns.Open(host.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	chains, err := AllChains(context.Background(), ns, Input)
	if err != nil || len(chains) != 1 {
		t.Fatalf("%v: %v", chains, err)
	}
	cause, certain := chains[0].Blame(firewall.Packet{IIF: "eth0", Proto: 6, Port: 5001})
	if cause != "rule 1 of chain lan of table inet own" || !certain {
		t.Errorf("5001/tcp is dropped by %q, certain: %v", cause, certain)
	}
	for p, shut := range map[firewall.Port]bool{
		{Number: 5000, Protocol: "tcp"}: false,
		{Number: 4747, Protocol: "tcp"}: false, {Number: 7946, Protocol: "udp"}: false, {Number: 7950, Protocol: "udp"}: false,
		{Number: 443, Protocol: "udp"}: false, {Number: 4789, Protocol: "udp"}: true, {Number: 7946, Protocol: "tcp"}: true,
		{Number: 7951, Protocol: "udp"}: true, {Number: 2377, Protocol: "tcp"}: false, {Number: 2378, Protocol: "tcp"}: true,
	} {
		if got := chains[0].Shuts(p.Packet("eth0")); got != shut {
			t.Errorf("%d/%s is shut: %v, want %v", p.Number, p.Protocol, got, shut)
		}
	}
}
