package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

const ownChanges = `ip route replace default via 10.9.0.7; ip addr add 10.9.0.200/24 dev eth0; ip link set eth0 mtu 1300
	echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6`

// A workload with NET_ADMIN leads its traffic through a VPN container, or does that for another sandbox.
func TestE2EWorkloadsKeepTheirOwnNetwork(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 0)
	c.sh("n1", `swarmnet network create -d overlay --attachable --ipv6 --subnet 10.9.0.0/24 app
		swarmnet network create -d overlay --attachable --subnet 10.8.0.0/24 another`)
	c.box("admin", "--network", "app", "--cap-add", "NET_ADMIN")
	c.box("helped", "--network", "app")
	c.box("damaged", "--network", "app")
	c.inside("admin", "sh", "-ec", ownChanges)
	c.sh("n1", "swarmnet run --rm --network container:helped --cap-add NET_ADMIN -- sh -ec '"+ownChanges+"'")
	c.inside("damaged", "sh", "-ec", ownChanges)
	const look = `ip -o route get 198.51.100.1; ip -o route get 198.51.100.1 from 10.9.0.200; ip -o addr show eth0
		cat /sys/class/net/eth0/mtu`
	kept := func(when string) {
		t.Helper()
		c.agree("n1")
		for _, box := range []string{"admin", "helped"} {
			got := c.inside(box, "sh", "-ec", look)
			routed := strings.Count(got, "via 10.9.0.7 ") == 2
			if !routed || strings.Contains(got, "inet6") || !strings.Contains(got, "\n1300") {
				t.Errorf("%s, %s has\n%s", when, box, got)
			}
		}
	}
	c.awaitOutput("n1", "swarmnet exec damaged -- ip route show default", "via 10.9.0.1 ")
	kept("at first")
	c.succeeds(c.Stop("n1", true))
	c.succeeds(c.Start(t.Context(), "n1"))
	kept("after a restart of the daemon")
	c.mustSoon("n1", "network", "connect", "--gw-priority", "1", "another", "admin")
	kept("with a second network")
	c.bash("n1", "swarmnet exec admin -- sh -c 'ip route; ip rule | wc -l; ls /sys/class/net'",
		"10.8.0.0/24 dev eth1", "\n3\n", "eth0\neth1\n")
	c.sh("n1", "swarmnet stop -t 0 admin; swarmnet start admin")
	c.bash("n1", "swarmnet exec admin -- ip route show default", "via 10.8.0.1 ")
}

func TestE2ELinkLocalAddressesResolveAcrossNodes(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "--ipv6", "app")
	c.box("near", "--network", "app")
	c.must("n2", "run", "-d", "--name", "far", "--network", "app", "--", "swarmnet", "whoami")
	addr := c.bash("n2", `swarmnet exec far -- ip -6 -o addr show eth0 scope link | grep -o 'fe80[^/]*'`)
	c.awaitOutput("n1", "swarmnet exec near -- swarmnet probe get 'http://["+addr+"%25eth0]/'", `client.*fe80::`)
}

func TestE2EMembersGetThePolicyOfANewService(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 1)
	const create = "swarmnet service create --name ext --mode external --network app -p 8080:80"
	c.sh("n1", "swarmnet network create -d overlay --attachable app; "+create)
	c.sh("n2", "swarmnet run -d --name member --network app -l swarmnet.service=ext -- swarmnet whoami")
	c.box("guest", "--network", "app")
	const ask = "swarmnet exec guest -- swarmnet probe ask --timeout 1s http://member"
	c.awaitOutput("n1", ask, `"task": ?"member"`)
	c.sh("n1", "swarmnet service rm ext")
	// Only the new service may answer at the port, because that shows that the member has joined it.
	c.awaitOutput(lab.Outside, "swarmnet probe ask --timeout 1s "+web("n1"), "refused")
	c.awaitOutput("n1", create+" --allow-from 192.0.2.0/24 && echo made", "made")
	c.answers(web("n1"))
	if got := c.bash("n1", ask); !strings.Contains(strings.ToLower(got), "timeout") {
		t.Errorf("a client that the policy does not allow gets %s", got)
	}
}

// The stack files of VPN clients turn IPv6 off, so that nothing bypasses their tunnel.
func TestE2ETaskTurnsIPv6Off(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 0)
	const off = " --network app --sysctl net.ipv6.conf.all.disable_ipv6=1 "
	c.sh("n1", `swarmnet network create -d overlay --attachable --ipv6 app
		swarmnet service create --name both --network app -- swarmnet whoami
		swarmnet service create --name four -p 8080:80`+off+`-- swarmnet whoami
		swarmnet run -d --name box --network bridge`+off+"-- sleep 999")
	c.succeeds(c.Stop("n1", true))
	c.succeeds(c.Start(t.Context(), "n1"))
	c.agree("n1")
	c.answers(web("n1"))
	for _, name := range []string{"four.1", "box"} {
		c.lacks("n1", "swarmnet exec "+name+" -- ip address", "inet6")
		c.sh("n1", "swarmnet exec "+name+" -- swarmnet probe get http://both")
	}
	if r := c.resolve("box", "tasks.four", "--type", "AAAA"); len(r.Answers) > 0 {
		t.Errorf("a task without IPv6 has the addresses %v", r.Answers)
	}
}
