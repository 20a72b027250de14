package kernel

import (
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

// redirectedPorts runs a script on a new host, and returns the ports that it redirects to a published one. 8080 is
// published on all addresses in both families, and 9090 on 10.0.0.1.
func redirectedPorts(t *testing.T, script string) string {
	host := kerneltest.NewNamespace(t)
	sh(t, host, script)
	ns, err := netns.Open(host.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	at := func(hook Hook) []firewall.Chain {
		chains, err := NATChains(t.Context(), ns, hook)
		if err != nil {
			t.Fatal(err)
		}
		return chains
	}
	addr := netip.MustParseAddr
	h := firewall.Host{Translating: at(Prerouting), TranslatingOwn: at(Output), Outside: "eth0", Link: "swarmnet0",
		LinkOfAddr: map[netip.Addr]string{addr("192.0.2.1"): "eth0", addr("2001:db8::1"): "eth0", addr("10.0.0.1"): "eth1"}}
	var from []string
	for _, r := range h.Redirects([]firewall.Published{
		{Protocol: "tcp", Number: 8080, To: netip.MustParseAddrPort("169.254.77.2:8080")},
		{Protocol: "tcp", Number: 8080, To: netip.MustParseAddrPort("[fd00:5377:6d00::2]:8080")},
		{Protocol: "tcp", Number: 9090, HostIP: addr("10.0.0.1"), To: netip.MustParseAddrPort("169.254.77.2:61000")},
	}) {
		from = append(from, fmt.Sprint(r.From[0]))
	}
	return strings.Join(from, " ")
}

func TestKernelRedirectsOfIPTables(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	const prelude = `set -e; v4() { iptables-$V -w -t nat -A "$@"; }; v6() { ip6tables-$V -w -t nat -A "$@"; }; `
	const to80 = " PREROUTING -p tcp --dport 80 -j "
	for _, variant := range []string{"nft", "legacy"} {
		t.Run(variant, func(t *testing.T) {
			testenv.NeedsPrograms(t, "iptables-"+variant, "ip6tables-"+variant)
			var lacks error
			kerneltest.NewNamespace(t).Do(func() error {
				lacks = exec.Command("ip6tables-"+variant, "-w", "-t", "nat", "-S").Run()
				return nil
			})
			if lacks != nil {
				t.Skipf("needs ip6tables-%s: %v", variant, lacks)
			}
			for rule, want := range map[string]string{
				"v4" + to80 + "REDIRECT --to-ports 8080":                                       "80",
				"v6" + to80 + "REDIRECT --to-ports 8080":                                       "80",
				"v4" + to80 + "REDIRECT --to-ports 8081":                                       "",
				"v4" + to80 + "DNAT --to-destination 192.0.2.1:8080":                           "80",
				"v6" + to80 + "DNAT --to-destination [2001:db8::1]:8080":                       "80",
				"v4" + to80 + "DNAT --to-destination :8080":                                    "80",
				"v4" + to80 + "DNAT --to-destination 172.17.0.2:8080":                          "",
				"v4" + to80 + "DNAT --to-destination 169.254.77.2:8080":                        "",
				"v4" + to80 + "DNAT --to-destination 192.0.2.1:9090":                           "",
				"v4" + to80 + "REDIRECT --to-ports 9090 -i eth1":                               "80",
				"v4" + to80 + "REDIRECT --to-ports 9090 -i eth0":                               "",
				"v4 PREROUTING -p udp --dport 80 -j REDIRECT --to-ports 8080":                  "",
				"v4 PREROUTING -p tcp -m multiport --dports 80,81 -j REDIRECT --to-ports 8080": "80 81",
				"v4 OUTPUT -d 127.0.0.1 -p tcp --dport 80 -j REDIRECT --to-ports 8080":         "80",
			} {
				if got := redirectedPorts(t, "V="+variant+"; "+prelude+rule); got != want {
					t.Errorf("%s: %q, want %q", rule, got, want)
				}
			}
		})
	}
}

func TestKernelRedirectsOfNFTables(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	testenv.NeedsPrograms(t, "nft")
	for rule, want := range map[string]string{
		"meta nfproto ipv4 tcp dport 80 redirect to :8080":                    "80", // firewalld's forward-port
		"meta nfproto ipv6 tcp dport 80 redirect to :9090":                    "",
		"tcp dport { 80, 443 } redirect to :8080":                             "80 443",
		"tcp dport 80 dnat ip6 to [2001:db8::1]:8080":                         "80",
		"tcp dport 80 dnat ip to 10.0.0.1:9090":                               "80",
		"tcp dport 80 dnat ip to 10.0.0.2:8080":                               "",
		"ip daddr 10.0.0.2 tcp dport 80 dnat to :8080":                        "",
		"tcp dport 80 dnat ip to ip saddr map { 10.0.0.9 : 10.0.0.2 } : 8080": "",
	} {
		script := "nft 'table inet t { chain zone { " + rule + "; }; chain in { type nat hook prerouting priority -90; jump zone; }; }'"
		if got := redirectedPorts(t, script); got != want {
			t.Errorf("%s: %q, want %q", rule, got, want)
		}
	}
}
