package e2e

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

//go:embed testdata/multicast.py
var multicastProgram string

// systemPython starts faster than a version manager's.
const systemPython = "/usr/bin/python3"

// Multicast and broadcast of both families reach each member once: on three nodes, in both subnets of an internal,
// encrypted network that has grown.
func TestE2EMulticast(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, systemPython, "nft")
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	c := upShortRests(t, 2)
	wire := c.tap()
	c.bash("n1", fmt.Sprintf("swarmnet network create -d overlay --attachable --internal --encrypted -o multicast "+
		"--ipv6 --subnet %s --subnet %s -o vni=%d group", secretSubnet, secretSubnet6, secretVNI))
	member := func(node, name, addr string) {
		c.must(node, "run", "-d", "--name", name, "--hostname", name, "--network", "group", "--ip", addr, "--",
			systemPython, "-c", multicastProgram)
	}
	reaches := func(node, from string, members int, want string) {
		t.Helper()
		to := []string{"239.1.2.3", "255.255.255.255", "10.77.0.255", "10.78.0.255", "ff02::1:3"}
		labtest.Eventually(t, from+" to reach "+want, func() error {
			ask := []string{"exec", from, "--", systemPython, "-c", multicastProgram, fmt.Sprint(members)}
			out, err := c.Swarmnet(t.Context(), node, append(ask, to...)...)
			if err == nil && out != fmt.Sprintf("%s\n%[1]s\n%[1]s\n%[1]s\n%[1]s", want) {
				t.Fatalf("%v are answered by %q", to, out)
			}
			return err
		})
	}
	member("n1", "a", "10.77.0.2")
	// If fabrics passed their announcements on, each new member would cost a packet for each pair of nodes.
	const fabric = "nsenter --net=/run/swarmnet/netns/fabric "
	c.bash("n1", fabric+`nft 'table bridge test { chain out { type filter hook output priority 0
		oifname vx-7001 icmpv6 type nd-neighbor-advert counter; }; }'`)
	member("n2", "b", "10.77.0.3")
	c.must("n1", "network", "update", "--subnet-add", "10.78.0.0/24", "group")
	member("n2", "c", "10.78.0.2")
	member("n3", "d", "10.78.0.3")
	reaches("n1", "a", 4, "a,b,c,d")
	reaches("n3", "d", 4, "a,b,c,d")
	c.bash("n1", "swarmnet trace a 239.1.2.3", "members of network group on n1, n2, n3")
	c.bash("n1", fabric+"nft list table bridge test", "counter packets 0 ")

	const entries = fabric + "bridge fdb show dev vx-7001 | grep -c ^00:00:00:00:00:00"
	c.must("n2", "rm", "-f", "b")
	c.must("n3", "rm", "-f", "d")
	c.awaitOutput("n1", entries, "^1$")
	c.bash("n1", fabric+"bridge fdb del 00:00:00:00:00:00 dev vx-7001")
	reaches("n1", "a", 2, "a,c")
	c.agree(three...)
	c.sawOnlyWireGuard(wire)
	c.must("n1", "network", "update", "--encrypted=false", "group")
	reaches("n1", "a", 2, "a,c")

	c.refused("n1", 2, []string{"requires -d overlay"}, "network", "create", "--multicast", "x")
	c.refused("n1", 1, []string{"another network"},
		"network", "create", "-d", "overlay", "--ingress", "--multicast", "x")
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "plain")
	c.box("box", "--network", "plain")
	c.awaitOutput("n1", "swarmnet trace box 239.1.2.3 2>&1", "stays on this node")
}

// Two avahi daemons on different nodes resolve each other's names, by multicast DNS of both families.
func TestE2EAvahiFindsItsPeer(t *testing.T) {
	long(t)
	t.Parallel()
	testenv.NeedsPrograms(t, "avahi-daemon", systemPython)
	if os.Geteuid() != 0 {
		t.Skip("needs root: avahi gives its directory to its own user")
	}
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}
	c.bash("n1", "swarmnet network create -d overlay --attachable --multicast --ipv6 "+
		"--subnet 10.9.0.0/24 --subnet 10.9.1.0/24 --subnet fd09::/64 lan")
	conf := filepath.Join(t.TempDir(), "avahi.conf")
	c.succeeds(os.WriteFile(conf, []byte("[server]\nenable-dbus=no\n[wide-area]\nenable-wide-area=no\n"), 0o644))
	for i, node := range []string{"n1", "n2"} { // each node has a /run of its own
		c.must(node, "run", "-d", "--hostname", "on-"+node, "--network", "lan", "--ip", fmt.Sprintf("10.9.%d.7", i),
			"--ip6", fmt.Sprintf("fd09::7%d", i), "--",
			"avahi-daemon", "--no-drop-root", "--no-chroot", "--no-rlimits", "--file", conf)
	}
	const resolve = systemPython + ` -c 'import socket; s = socket.socket(socket.AF_UNIX)
s.connect("/run/avahi-daemon/socket"); s.send(b"RESOLVE-HOSTNAME-%s.local\n"); print(s.recv(200).decode())'`
	c.awaitOutput("n1", fmt.Sprintf(resolve, "IPV4 on-n2"), " 10.9.1.7$")
	c.awaitOutput("n2", fmt.Sprintf(resolve, "IPV6 on-n1"), " fd09::70$")
}
