package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// Docker Swarm has a device with VNI 4096 on port 4789 in a namespace of its own, and listens on port 7946. init and
// join refuse such a host with the flags that help, and the cluster gets no entry for it.
func TestE2EBesideSwarm(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "ip")
	c := hosts(t, 2)
	c.sh("n2", `ip netns add swarm; ip link add vxlan0 netns swarm type vxlan id 4096 dstport 4789
		ip -n swarm link set vxlan0 up
		swarmnet whoami --port 7946 >/dev/null 2>&1 &`)
	c.diagnoses("n2", 0, "vxlan-port note .*Docker Swarm", "gossip note port 7946 is taken")
	flags := []string{"VNI 4096", "--data-path-port 4790", "--gossip-port 7947"}
	join := func(manager string) []string {
		token := strings.TrimSpace(c.must(manager, "cluster", "join-token", "-q", "manager"))
		return []string{"cluster", "join", "--token", token, lab.Addr(manager).String()}
	}
	c.refused("n2", 1, flags, "cluster", "init")
	c.must("n1", "cluster", "init")
	c.refused("n2", 1, flags, join("n1")...)
	if got := strings.Fields(c.must("n1", "node", "ls", "-q")); len(got) != 1 {
		t.Errorf("after a refused join, the nodes are %v", got)
	}
	c.must("n1", "cluster", "leave", "--force")
	if err := errors.Join(c.Stop("n2", false), c.Start(t.Context(), "n2", "--gossip-port", "7947")); err != nil {
		t.Fatal(err)
	}
	c.must("n2", "cluster", "init", "--data-path-port", "4790")
	c.sh("n1", "ip link add other up type vxlan id 1 dstport 4790") // another VNI is no obstacle
	c.must("n1", join("n2")...)
	c.diagnoses("n1", 0, "node ok n2 .* answers on 4790/udp .*7947/tcp .*7947/udp")
}

// Daemons and clients reach managers directly, although their environment names a proxy. Nothing listens there.
func TestE2EProxyInEnvironment(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "http://192.0.2.254:3128")
	t.Setenv("NO_PROXY", "example.invalid")
	c := up(t)
	admin := filepath.Join(c.Dir(), "admin")
	c.must("n2", "cluster", "admin-cert", "-o", admin)
	c.must(lab.Outside, "--host", "192.0.2.3:4747", "--cert-path", admin, "network", "create", "-d", "overlay", "app")
}

// The client is behind a second uplink, and only a rule for that uplink's address leads to it.
func TestE2ETwoUplinks(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "ip")
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}
	c.must("n1", "network", "create", "-d", "overlay", "--ipv6", "app")
	c.must("n1", "service", "create", "--name", "web", "--network", "app", "-p", "8080:80", "--", "swarmnet", "whoami")
	c.box("box")
	c.sh("n1", `ip netns add isp; ip link add wan up type veth peer name lan netns isp
		ip addr add 198.51.100.1/24 dev wan; ip addr add 2001:db8:1::1/64 dev wan nodad
		ip -n isp link set lan up
		ip -n isp addr add 203.0.113.9/32 dev lan; ip -n isp addr add 2001:db8:2::9/128 dev lan nodad
		ip -n isp route add default dev lan; ip -n isp -6 route add default dev lan
		ip route replace default via 192.0.2.254
		ip route add default dev wan table 1000; ip -6 route add default dev wan table 1000
		echo 0 >/proc/sys/net/ipv4/conf/all/rp_filter; echo 1 >/proc/sys/net/ipv4/conf/wan/rp_filter
		ip rule add pref 90 from 198.51.100.1 lookup main suppress_prefixlength 0
		ip rule add pref 100 from 198.51.100.0/24 lookup 1000; ip -6 rule add from 2001:db8:1::1 lookup 1000`)
	const client, ask = "nsenter --net=/run/netns/isp", " swarmnet probe ask --timeout 1s "
	for _, line := range []string{
		client + ask + "http://198.51.100.1:8080", client + ask + "'http://[2001:db8:1::1]:8080'",
		ask + "http://198.51.100.1:8080", "swarmnet exec box --" + ask + "http://198.51.100.1:8080",
	} {
		labtest.Eventually(t, line, func() error { return answeredBy(c.sh("n1", line), 1) })
	}
	c.answers(web("n1"))
	c.agree("n1")
	copies := func(want int) error {
		if rules := c.sh("n1", "ip rule; ip -6 rule"); strings.Count(rules, "fwmark") != want {
			return fmt.Errorf("want %d copies in\n%s", want, rules)
		}
		return nil
	}
	c.sh("n1", "ip rule del pref 90 from 198.51.100.1")
	labtest.Eventually(t, "the copies to follow the rules", func() error { return copies(2) })
	c.stopAndReset("n1")
	if err := copies(0); err != nil {
		t.Error(err)
	}
	if got := c.sh("n1", "cat /proc/sys/net/ipv4/conf/wan/src_valid_mark"); got != "0" {
		t.Errorf("after a reset, src_valid_mark is %s", got)
	}
}

// The limits of the neighbour tables belong to the whole machine, and a node of a lab does not see them. So this node
// gets plain files in their place.
func TestE2ENeighbourLimits(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	const dir = "/proc/sys/net/ipv4/neigh"
	c.sh("n1", "mount -t tmpfs none "+dir+"; cd "+dir+`; mkdir default
		echo 512 >default/gc_thresh2; echo 1024 >default/gc_thresh3`)
	c.diagnoses("n1", 0, "neighbours ok .* 1024 ARP entries; the daemon raises")
	c.box("box")
	c.diagnoses("n1", 0, "neighbours ok .* 65536 ARP entries")
	c.stopAndReset("n1")
	got := strings.Fields(c.sh("n1", "grep -h . "+dir+"/default/*"))
	if !slices.Equal(got, []string{"512", "1024"}) {
		t.Errorf("after a reset, the limits are %q", got)
	}
}

// So do the limits of conntrack. The daemon raises them if it may, and otherwise doctor names the rate that they allow.
func TestE2EConntrackLimit(t *testing.T) {
	t.Parallel()
	c := hosts(t, 2)
	const limits = "/proc/sys/net/netfilter/nf_conntrack_max /proc/sys/net/netfilter/nf_conntrack_buckets"
	for node, options := range map[string]string{"n1": "rw", "n2": "ro"} {
		c.sh(node, "set -e; for limit in "+limits+`; do
			echo 8192 >/run/${limit##*/}; mount -o bind,`+options+` /run/${limit##*/} $limit
		done`)
		c.diagnoses(node, 0, "conntrack ok .* 68 new connections a second; the daemon raises")
		c.must(node, runArgs("", "true")...)
	}
	c.diagnoses("n1", 0, "conntrack ok .* of 131072 each")
	c.diagnoses("n2", 0, "conntrack note .* 68 new connections a second: the daemon cannot raise")
	c.stopAndReset("n1")
	if got := strings.Fields(c.sh("n1", "grep -h . "+limits)); !slices.Equal(got, []string{"8192", "8192"}) {
		t.Errorf("after a reset, the limits are %q", got)
	}
}
