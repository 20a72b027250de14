package e2e

import (
	"net/netip"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// masquerades are the commands with which a host masquerades everything, by the program that they need.
var masquerades = map[string]string{
	"iptables-nft":    "for p in ip ip6; do ${p}tables-nft -t nat -A POSTROUTING -j MASQUERADE; done",
	"iptables-legacy": "for p in ip ip6; do ${p}tables-legacy -w -t nat -A POSTROUTING -j MASQUERADE; done",
	"nft":             "nft 'table inet vpn { chain out { type nat hook postrouting priority 0; masquerade; }; }'",
}

// Tasks see their clients and policies hold on hosts that masquerade everything, as VPN gateways and Kind's nodes do.
func TestE2EHostsThatMasquerade(t *testing.T) {
	long(t)
	t.Parallel()
	for program, script := range masquerades {
		t.Run(program, func(t *testing.T) {
			testenv.NeedsPrograms(t, program)
			c := newPolicyLab(t)
			flags := policyOnWorker + policyHostPort + policyMeshPort + "--network app"
			c.service("db", flags+" --allow-from 127.0.0.1 --allow-from ::1")
			c.do("run -d --name own --network app -p 8070:80 -p 8070:80/udp -- swarmnet whoami")
			c.sh("n1", script)
			c.sh("n2", script)
			at := func(node string, port uint16) []string {
				return []string{at6(lab.Addr(node), port), at6(lab.Addr6(node), port)}
			}
			ports := append(append(at("n1", 8080), at("n2", 8080)...), at("n2", 8090)...)
			outside := policyClient{node: lab.Outside}
			c.allowed(policyClient{node: "n1"}, "127.0.0.1:8080", "[::1]:8080")
			c.denied(outside, ports...)

			own4, own6 := lab.Addr(lab.Outside), lab.Addr6(lab.Outside)
			c.do("service update db --allow-from " + own4.String() + " --allow-from " + own6.String())
			ports = append(ports, at("n1", 8070)...)
			c.allowed(outside, ports...)
			for _, r := range c.replies(outside, 20*time.Second, ports) {
				if saw, _ := netip.ParseAddrPort(r.Answer.Client); saw.Addr() != own4 && saw.Addr() != own6 {
					t.Errorf("%s sees the client as %q: %s", r.URL, r.Answer.Client, r.Err)
				}
			}
		})
	}
}
