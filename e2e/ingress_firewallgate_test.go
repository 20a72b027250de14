package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// closeHost gives a node a firewall that admits only the cluster's own traffic. It rejects, so no client has to wait.
const closeHost = `nft -f - <<END
table inet own {
	set friends { type ipv4_addr; }
	set friends6 { type ipv6_addr; }
	chain in {
		type filter hook input priority 0; policy drop
		ct state established,related accept
		iif lo accept
		meta l4proto { icmp, ipv6-icmp } accept
		meta l4proto { tcp, udp } th dport { 4747, 4789, 7946 } accept
		meta l4proto tcp reject with tcp reset
	}
}
END`

func upDualStack(t *testing.T, workers int) cluster {
	t.Helper()
	cfg := lab.Config{Binary: binary, Managers: 1, Workers: workers, Underlay: lab.Underlay{IPv6: true}}
	return cluster{labtest.Up(t, cfg), t}
}

// nodePort returns a port at both addresses of a node.
func nodePort(node string, port uint16) []string {
	return []string{netip.AddrPortFrom(lab.Addr(node), port).String(), netip.AddrPortFrom(lab.Addr6(node), port).String()}
}

// findsOpen waits until a node's requests to each address are answered, or fail.
func (c cluster) findsOpen(node string, open bool, addrs ...string) {
	c.t.Helper()
	for _, addr := range addrs {
		labtest.Eventually(c.t, fmt.Sprintf("%s to find %s open: %t", node, addr, open), func() error {
			r := decode[[]probe.Reply](c.t, c.must(node, "probe", "ask", "--timeout", "1s", "http://"+addr))[0]
			if (r.Err == "") != open {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	}
}

// notesClosed runs a command that publishes a port, and returns the command that it advises for opening it.
func (c cluster) notesClosed(node, command, port string) (cure string) {
	c.t.Helper()
	out := c.sh(node, "{ "+command+"; } 2>&1", port+": closed to other machines by ")
	_, advice, _ := strings.Cut(out, "to admit them, run `")
	cure, _, _ = strings.Cut(advice, "`")
	return cure
}

// The firewall is on n1, and the services' tasks on the routing mesh are on n2.
func TestE2EPublishedPortsObeyTheFirewall(t *testing.T) {
	testenv.NeedsPrograms(t, "nft")
	t.Parallel()
	c := upDualStack(t, 1)
	c.sh("n1", closeHost+"\nswarmnet network create -d overlay --ipv6 --attachable app")
	c.must("n1", "address", "create", "--ip", front4.String(), "--ip", front6.String(), "--constraint", "node.hostname==n1", "front")
	const whoami, service = " --network app -- swarmnet whoami", "swarmnet service create --constraint node.hostname=="
	for _, k := range []struct {
		create, port string
		addrs        []string
	}{
		{service + "n2 --name mesh -p 8001:80", "8001/tcp",
			append(nodePort("n1", 8001), front4.String()+":8001", "["+front6.String()+"]:8001")},
		{service + "n1 --name host -p published=8002,target=80,mode=host", "8002/tcp", nodePort("n1", 8002)},
		{"swarmnet run -d -p 8003:80", "8003/tcp", nodePort("n1", 8003)},
		{"swarmnet run -d -p 192.0.2.1:8004:80", "192.0.2.1:8004/tcp", nodePort("n1", 8004)[:1]},
	} {
		cure := c.notesClosed("n1", k.create+whoami, k.port)
		c.findsOpen("n1", true, k.addrs...)
		c.findsOpen(lab.Outside, false, k.addrs...)
		c.diagnoses("n1", 0, "closed-port note .*"+k.port+": closed to other machines by rule 5 of chain in of table inet own")
		c.sh("n1", cure+"; nft insert rule inet own in ct state established accept")
		c.findsOpen(lab.Outside, true, k.addrs...)
		c.sh("n1", "nft delete table inet own\n"+closeHost)
		c.findsOpen(lab.Outside, false, k.addrs[0])
	}
	c.findsOpen("n1", true, "localhost:8001")
	c.findsOpen(lab.Outside, true, nodePort("n2", 8001)...) // that node has no firewall

	// A port for some clients is meant so. The task still sees who they are.
	c.sh("n1", fmt.Sprintf(`nft 'add element inet own friends { %s }; add element inet own friends6 { %s }
		insert rule inet own in ip saddr @friends tcp dport 8001-8009 accept
		insert rule inet own in ip6 saddr @friends6 tcp dport 8001-8009 accept'`, lab.Addr(lab.Outside), lab.Addr6(lab.Outside)))
	c.findsOpen(lab.Outside, true, nodePort("n1", 8001)...)
	c.findsOpen("n2", false, nodePort("n1", 8001)...)
	c.sh(lab.Outside, "swarmnet probe get http://192.0.2.1:8001", lab.Addr(lab.Outside).String())
	c.lacks("n1", "swarmnet service update --publish-add 8005:80 mesh 2>&1; swarmnet doctor", "closed")

	c.sh("n1", "nft insert rule inet own in tcp dport 8002 quota over 9 mbytes drop")
	c.diagnoses("n1", 1, "closed-port wrong .*8002/tcp: rule 1 of chain in of table inet own uses `quota`")
	c.findsOpen(lab.Outside, false, nodePort("n1", 8002)...)
	c.findsOpen(lab.Outside, true, nodePort("n1", 8003)...)

	c.succeeds(c.Stop("n1", false))
	c.succeeds(c.Start(t.Context(), "n1", "--host-firewall", "off"))
	c.findsOpen("n2", true, nodePort("n1", 8001)...)
}

// A script may publish a port right after it has enabled the firewall. A host that boots has its firewall, but none of
// our tables. One that reloads its firewall may lose them all.
func TestE2ENoPortOpensBeforeTheFirewallIsRead(t *testing.T) {
	testenv.NeedsPrograms(t, "nft")
	t.Parallel()
	c := upDualStack(t, 0)
	c.sh("n1", `swarmnet network create -d overlay --ipv6 app
		swarmnet service create --name web --network app -p 8080:80 -- swarmnet whoami`)
	var attempts []*background
	for _, addr := range nodePort("n1", 5432) {
		attempts = append(attempts, c.start(lab.Outside, "probe", "load", "--rate", "200", "--duration", "1h", "--timeout", "1s", "http://"+addr))
	}
	for _, b := range attempts {
		labtest.Eventually(t, "a client to begin", func() error {
			if b.text() == "" {
				return errors.New("no attempt yet")
			}
			return nil
		})
	}
	c.sh("n1", closeHost+`
		nft insert rule inet own in tcp dport 8080 accept
		swarmnet service update --publish-add 5432:80 web
		{ echo flush ruleset; nft list table inet own; } >/run/own.nft; nft -f /run/own.nft`)
	c.findsOpen(lab.Outside, true, nodePort("n1", 8080)...)
	c.succeeds(c.Stop("n1", false))
	c.sh("n1", "nft -f /run/own.nft")
	c.succeeds(c.Start(t.Context(), "n1"))
	c.findsOpen(lab.Outside, true, nodePort("n1", 8080)...)

	c.succeeds(c.Stop("n1", false))
	c.findsOpen(lab.Outside, true, nodePort("n1", 8080)...)
	c.sh("n1", "nft list tables | sed -n 's/.*swarmnet_gate.*/delete &/p' | nft -f -")
	c.findsOpen(lab.Outside, false, nodePort("n1", 8080)...)
	for _, b := range attempts {
		for _, r := range (&load{c, b}).replies() {
			if r.Err == "" {
				t.Fatalf("a closed port has answered: %+v", r)
			}
		}
	}
}
