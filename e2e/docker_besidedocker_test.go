package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/whoami"
)

// dockerHost describes a host that has both swarmnet and Docker.
type dockerHost struct {
	isOld       bool // Debian's own Docker 20.10, instead of the latest one
	startsFirst bool // Docker does; after a reboot, swarmnet does
	usesLegacy  bool // iptables-legacy
}

func TestContainersBesideDocker(t *testing.T) {
	longContainers(t)
	dockerHost{}.test(t)
}

func TestContainersBesideOtherDockers(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	t.Run("that starts first", dockerHost{startsFirst: true}.test)
	t.Run("with iptables-legacy", dockerHost{usesLegacy: true}.test)
	t.Run("20.10", dockerHost{isOld: true}.test)
}

// besideDocker is a cluster of two nodes. n1 has Docker.
type besideDocker struct {
	engineLab
	dockerHost
}

func (h dockerHost) test(t *testing.T) {
	needContainers(t, "dockerd", "docker", "iptables", latestDockerd)
	t.Parallel()
	c := besideDocker{engineLab{hosts6(t, 2)}, h}
	// In this LAN, our first network gets a part of the first subnet that Docker would choose.
	c.do("n1", `echo 0 >/proc/sys/net/ipv4/ip_forward; echo 0 >/proc/sys/net/ipv6/conf/all/forwarding
		ip addr add 172.16.20.1/24 dev eth0`)
	if h.startsFirst {
		c.startEngines()
	}
	token := c.do("n1", "swarmnet cluster init --advertise-addr 192.0.2.1 >&2; swarmnet cluster join-token -q worker")
	c.do("n2", "swarmnet cluster join --advertise-addr 192.0.2.2 192.0.2.1 --token "+token)
	c.do("n1", `swarmnet network create --ipv6 ours
		swarmnet run -d --name near --network ours -p 8085:80 -- swarmnet whoami
		swarmnet service create --name far --constraint node.hostname==n2 -p 8080:80 -- swarmnet whoami`)
	c.portsAnswer()
	c.until("n1", "swarmnet doctor", "forwarding")
	if !h.startsFirst {
		c.startEngines()
	}
	c.do("n1", "docker network create --ipv6 --subnet fd00:9::/64 theirs")
	for name, check := range map[string]func(besideDocker){
		"Docker sets its policy":         besideDocker.dockerDropsForwarded,
		"its subnets avoid ours":         besideDocker.subnetsAreApart,
		"its containers reach our ports": besideDocker.containersReachOurPorts,
	} {
		t.Run(name, func(t *testing.T) { check(besideDocker{engineLab{c.on(t)}, h}) })
	}
	c.portsAnswer()
	c.until("n1", "swarmnet doctor")
	c.agree("n1", "n2")
	c.lacks("n1", "cat "+c.Log("n1"), "msg=drift")
	c.do("n1", "docker rm -f $(docker ps -aq)")
}

func (c besideDocker) startEngines() {
	if !c.isOld {
		c.useLatestEngines("n1")
	}
	if c.usesLegacy {
		c.do("n1", `mount -t tmpfs none /usr/local/sbin
			for name in iptables ip6tables; do ln -s /usr/sbin/xtables-legacy-multi /usr/local/sbin/$name; done`)
	}
	c.ok(c.StartContainerd(c.t.Context(), "n1"))
	c.startDocker("n1")
	c.do("n1", "docker load -i "+whoamiArchive(c.t))
	if c.usesLegacy {
		c.do("n1", "iptables-legacy -S", "DOCKER-FORWARD")
	}
}

func (c besideDocker) portsAnswer() {
	c.t.Helper()
	c.published("n1", 8080, 1)
	c.published("n1", 8085, 1)
}

func (c besideDocker) dockerDropsForwarded() {
	c.do("n1", "iptables -S FORWARD", "-P FORWARD DROP")
	if !c.isOld { // that leaves IPv6 alone
		c.do("n1", "ip6tables -S FORWARD", "-P FORWARD DROP")
	}
	c.until(lab.Outside, fmt.Sprintf("swarmnet probe get http://[%s]:8080", lab.Addr6("n1")), "far")
}

func (c besideDocker) subnetsAreApart() {
	ours := netip.MustParsePrefix(strings.Fields(c.do("n1", "ip -4 route show dev swarmnet0 | grep via"))[0])
	for i, network := range []string{"bridge", "theirs"} {
		subnets := c.do("n1", "docker network inspect -f '{{range .IPAM.Config}}{{.Subnet}} {{end}}' "+network)
		for subnet := range strings.FieldsSeq(subnets) {
			if netip.MustParsePrefix(subnet).Overlaps(ours) {
				c.t.Fatalf("Docker's network %s has %s, and ours has %s", network, subnet, ours)
			}
		}
		port := 8090 + i
		c.do("n1", dockerRun(fmt.Sprintf("--network %s -p %d:80", network, port)))
		c.published("n1", port, 1)
		c.until("n1", fmt.Sprint("swarmnet exec near swarmnet probe get http://192.0.2.1:", port))
	}
}

// containersReachOurPorts connects from the first container of a new network, and only once.
func (c besideDocker) containersReachOurPorts() {
	c.do("n1", "docker network create --ipv6 --subnet 10.200.0.0/24 --subnet fd00:200::/64 clients")
	for _, way := range []struct{ host, container, gateway string }{
		{lab.Addr("n1").String(), "10.200.0.2", "10.200.0.1"},
		{"10.200.0.1", "10.200.0.2", "10.200.0.1"},
		{"[" + lab.Addr6("n1").String() + "]", "fd00:200::2", "fd00:200::1"},
	} {
		want := way.gateway
		if c.isOld { // it drops no reply
			want = way.container
		}
		for _, port := range []int{8080, 8085} {
			out := c.do("n1", fmt.Sprintf("docker run --rm --network clients --entrypoint busybox %s "+
				"sh -c 'timeout 40 wget -qO- http://%s:%d/json; exit $?'", whoamiImage, way.host, port))
			if got := netip.MustParseAddrPort(decode[whoami.Answer](c.t, out).Client).Addr(); got.String() != want {
				c.t.Errorf("the task behind %s:%d sees the client %s, want %s", way.host, port, got, want)
			}
		}
	}
}

// hideDocker makes a node a host without Docker, whatever this machine has. It returns the paths to unmount.
func (c cluster) hideDocker(node string) string {
	c.t.Helper()
	return c.sh(node, `for dir in $(echo $PATH | tr : ' '); do
		test ! -x $dir/dockerd || { mount --bind /dev/null $dir/dockerd; printf '%s ' $dir/dockerd; }; done`)
}

// A subnet of another bridge can overlap ours if it was chosen by hand, or while our network had no containers.
func TestE2EDoctorFindsOverlappingBridges(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "network", "create", "--subnet", "172.20.0.0/20", "ours")
	c.box("box", "--network", "ours")
	c.sh("n1", "ip link add br-theirs up type bridge")
	for _, subnet := range []string{"172.20.0.1/16", "172.20.0.1/24"} {
		c.sh("n1", "ip addr flush dev br-theirs; ip addr add "+subnet+" dev br-theirs")
		c.awaitScript(script{
			node: "n1", text: "swarmnet doctor", status: anyStatus, lacks: "ip route del",
			pieces: []string{"remove network ours, or the network of br-theirs"},
		})
	}
}
