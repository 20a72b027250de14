package e2e

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// The addresses of a lab are outside the private ranges, so its nodes stand for rented servers.

// upRented boots three hosts, whose daemons will have the default of trusted-underlay.
func upRented(t *testing.T, cfg lab.Config) cluster {
	t.Helper()
	cfg.Binary, cfg.Managers, cfg.NoCluster, cfg.UntrustedUnderlay = binary, 3, true, true
	return cluster{labtest.Up(t, cfg), t}
}

func onBothUnderlays(t *testing.T, test func(*testing.T, lab.Config)) {
	t.Parallel()
	for name, underlay := range map[string]lab.Underlay{"IPv4": {}, "IPv6": {IPv6: true, IPv6Only: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, lab.Config{Underlay: underlay})
		})
	}
}

func needEncryption(t *testing.T) {
	t.Helper()
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
}

// joinOnce returns the arguments of a join through n1, whose token has only one use.
func (c cluster) joinOnce(role string) []string {
	c.t.Helper()
	token := c.must("n1", "cluster", "join-token", "-q", "--uses", "1", role)
	return []string{"cluster", "join", "--token", token, c.Addr("n1").String()}
}

// refusesJoin checks that a join is refused, and changes neither the node nor the cluster.
func (c cluster) refusesJoin(node string, join []string, why string) {
	c.t.Helper()
	before := c.must("n1", "node", "ls", "-q")
	c.refused(node, 1, []string{why, "UDP port 51820", "`swarmnet cluster update --encrypt-all`", "trusted-underlay"}, join...)
	state := c.must(node, "cluster", "info", "--format", "{{.State}}")
	if now := c.must("n1", "node", "ls", "-q"); now != before || state != "inactive" {
		c.t.Fatalf("%s is %s, and the nodes have changed from %q to %q", node, state, before, now)
	}
}

func TestE2EJoinOverPublicAddressesNeedsEncryption(t *testing.T) {
	needEncryption(t)
	onBothUnderlays(t, func(t *testing.T, cfg lab.Config) {
		c := upRented(t, cfg)
		c.startDaemon("n1")
		c.startDaemon("n2")
		c.sh("n1", "swarmnet cluster init; swarmnet cluster update --encrypt-all")
		c.must("n1", "cluster", "update", "--encrypt-all=false") // a single node sends nothing
		c.healthy("n1")
		join, why := c.joinOnce("worker"), "this node has the public address "+c.Addr("n2").String()
		c.refusesJoin("n2", join, why)
		c.must("n1", "network", "create", "-d", "overlay", "--encrypted", "one")
		c.refusesJoin("n2", join, why)
		c.refusesJoin("n2", c.joinOnce("manager"), why)

		c.must("n1", "cluster", "update", "--encrypt-all")
		c.must("n2", join...)
		c.healthy("n1")
		turnOff := []string{"cluster", "update", "--encrypt-all=false"}
		c.refused("n1", 1, []string{"node n1 has the public address", "trusted-underlay"}, turnOff...)
		c.stopDaemon("n1")
		c.startDaemon("n1", "--trusted-underlay")
		c.mustSoon("n1", turnOff...)
	})
}

// Only the data path counts, but that of every node.
func TestE2EJoinOverPrivateAddressesNeedsNoEncryption(t *testing.T) {
	onBothUnderlays(t, func(t *testing.T, cfg lab.Config) {
		c := upRented(t, cfg)
		for _, n := range three {
			private, options := netip.MustParsePrefix("100.64.0."+n[1:]+"/24"), ""
			if cfg.IPv6 {
				private, options = netip.MustParsePrefix("fd09::"+n[1:]+"/64"), "nodad"
			}
			c.sh(n, fmt.Sprintf("ip address add %s dev eth0 %s", private, options))
			c.startDaemon(n, "--data-path-addr", private.Addr().String())
		}
		c.must("n1", "cluster", "init")
		c.must("n2", c.joinOnce("worker")...)
		c.healthy("n1")

		c.stopDaemon("n2")
		c.startDaemon("n2") // its data path moves to the public address
		why := "node n2 has the public address " + c.Addr("n2").String()
		c.awaitOutput("n1", "swarmnet node inspect --format {{.Description.VTEP}} n2", "^"+c.Addr("n2").String()+"$")
		c.refusesJoin("n3", c.joinOnce("worker"), why)
		c.diagnoses("n1", 1, "underlay wrong "+why+".* plain text fix: .*--encrypt-all")
	})
}

func TestE2EJoinBehindNATNeedsEncryptionOrTrust(t *testing.T) {
	t.Parallel()
	c := upRented(t, lab.Config{NAT: []string{"n1", "n2"}})
	c.startDaemon("n1")
	c.startDaemon("n2")
	c.must("n1", "cluster", "init")
	join := c.joinOnce("worker")
	c.refusesJoin("n2", join, "this node has the public address 192.0.2.2")

	for _, n := range []string{"n1", "n2"} {
		c.stopDaemon(n)
		c.sh(n, "echo 'trusted-underlay: true' >/run/daemon.yaml")
		c.startDaemon(n, "--config", "/run/daemon.yaml")
	}
	c.mustSoon("n2", join...)
	c.healthy("n1")
}

func TestE2EJoinThroughDockerOverPublicAddressesIsRefused(t *testing.T) {
	testenv.NeedsPrograms(t, "docker")
	t.Parallel()
	c := upRented(t, lab.Config{})
	c.startDaemon("n1")
	c.startDaemon("n2")
	c.sh("n1", dockerAPI+"docker swarm init")
	token := c.must("n1", "cluster", "join-token", "-q", "worker")
	c.sh("n2", dockerAPI+"! docker swarm join --token "+token+" 192.0.2.1:2377 2>&1", "public address", "--encrypt-all")
}
