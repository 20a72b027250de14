package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// Nodes admit VXLAN by its source address, which NAT gives to containers, too. A container with its own VXLAN device
// must not get into a network of another node.
func TestE2EContainersAreNotAdmittedAsTheirNode(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	for name, underlay := range map[string]lab.Underlay{"IPv4": {}, "IPv6": {IPv6: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1, Underlay: underlay}), t}
			server := netip.MustParseAddr("10.9.0.9")
			c.sh("n1", "swarmnet network create -d overlay --internal --attachable --subnet 10.9.0.0/24 secret")
			c.mustSoon("n2", "run", "-d", "--name", "server", "--network", "secret", "--ip", server.String(),
				"--", "swarmnet", "probe", "nameserver")

			// The administrator masquerades a routed network, and a machine that stands for a container of Docker.
			c.sh("n1", attachMachine("docker", 79)+`cd /proc/sys/net; echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding
				nft 'add table inet admin; add chain inet admin nat { type nat hook postrouting priority 100; }
					add rule inet admin nat oifname eth0 masquerade'
				swarmnet network create --ipv6 bridged; swarmnet network create --ipv6 -o masquerade=false routed
				swarmnet network create -d overlay --ipv6 --attachable overlaid`)
			c.box("member", "--network", "secret")
			senders := map[string]sender{"docker": machineSender("docker")}
			for _, network := range []string{"bridged", "routed", "overlaid"} {
				c.box(network, "--network", network, "--cap-add", "NET_ADMIN")
				senders[network] = containerSender(network)
			}
			query := "timeout -s KILL 0.5 swarmnet probe dns --server " + server.String() + ":53 "
			memberIsHeard := func(name string) {
				t.Helper()
				c.awaitScript(script{node: "n1", text: containerSender("member").prefix + query + name, pieces: []string{"NXDOMAIN"}})
				c.awaitOutput("n2", "swarmnet logs server", name)
			}
			memberIsHeard("first.example")
			c.serveOn(hostSender("n2"))
			for name, from := range senders {
				c.getsAnswers(from, netip.AddrPortFrom(c.Addr("n2"), 80).String())
				c.sh("n1", fmt.Sprintf(`%ssh -ec 'ip link add own up type vxlan id 4097 dstport 4789 remote %s
					ip addr add 10.9.0.200/24 dev own; ip neigh add %s lladdr %s dev own
					%s%s.example || :'`, from.prefix, c.Addr("n2"), server, model.MACFor(server), query, name))
			}
			memberIsHeard("last.example")
			heard := c.sh("n2", "swarmnet logs server")
			for name := range senders {
				if strings.Contains(heard, name+".example") {
					t.Errorf("the container %s is admitted to the network", name)
				}
			}
		})
	}
}
