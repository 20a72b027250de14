package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

var front4, front6 = netip.MustParseAddr("192.0.2.100"), netip.MustParseAddr("2001:db8::100")

// frontURLs are those of the service web at the floating address.
func frontURLs() []string {
	return []string{"http://" + front4.String() + ":8080", "http://[" + front6.String() + "]:8080"}
}

// withFront returns a cluster with the floating address front in both families. n1 is a manager and runs the service
// web, so that no fault of another node ends a task.
func withFront(t *testing.T, managers, workers int, flags ...string) cluster {
	t.Helper()
	cfg := lab.Config{Binary: binary, Managers: managers, Workers: workers, Underlay: lab.Underlay{IPv6: true}}
	return cluster{labtest.Up(t, cfg), t}.addFront(flags...)
}

// withFrontOverIPv4 is withFront for nodes that talk to each other over IPv4.
func withFrontOverIPv4(t *testing.T, managers, workers int, flags ...string) cluster {
	t.Helper()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: managers, Workers: workers}), t}
	all := []string{lab.Outside}
	for i := range managers + workers {
		all = append(all, fmt.Sprint("n", i+1))
	}
	for _, n := range all {
		c.sh(n, fmt.Sprintf("ip address replace %s/64 dev eth0 nodad", lab.Addr6(n)))
	}
	return c.addFront(flags...)
}

func (c cluster) addFront(flags ...string) cluster {
	c.t.Helper()
	c.must("n1", "network", "create", "-d", "overlay", "--ipv6", "app")
	c.createWhoami("web", 8080, 1, "--constraint", "node.hostname==n1")
	create := []string{"address", "create", "--ip", front4.String(), "--ip", front6.String()}
	c.must("n1", slices.Concat(create, flags, []string{"front"})...)
	for _, url := range frontURLs() {
		c.answers(url)
	}
	return c
}

// hasFront reports whether the kernel of a node has both addresses.
func (c cluster) hasFront(node string) bool {
	c.t.Helper()
	out := c.sh(node, "ip address show dev eth0")
	return strings.Contains(out, front4.String()+"/32") && strings.Contains(out, front6.String()+"/128")
}

// frontOn waits until exactly one of some nodes has the address, and returns it.
func (c cluster) frontOn(nodes ...string) (holder string) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint("one holder among ", nodes), func() error {
		have := slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return !c.hasFront(n) })
		if len(have) != 1 {
			return fmt.Errorf("%v have the address", have)
		}
		holder = have[0]
		return nil
	})
	return holder
}

// frontReported waits until the managers name a holder, and a problem with a text.
func (c cluster) frontReported(holder, problem string) {
	c.t.Helper()
	labtest.Eventually(c.t, "the report of "+holder, func() error {
		const format = "{{.Holder}}: {{json .}}"
		got, err := c.Swarmnet(c.t.Context(), "n1", "address", "inspect", "--format", format, "front")
		if err == nil && (!strings.HasPrefix(got, holder+": ") || !strings.Contains(got, problem)) {
			err = fmt.Errorf("inspect shows %s", got)
		}
		return err
	})
}

func without(nodes []string, node string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return n == node })
}

// frontClients ask the floating address every 20 ms in both families, and keep connections to it open.
type frontClients struct {
	c    cluster
	load *load
	held []*background
}

const heldEach = 15

func (c cluster) frontClients() *frontClients {
	f := &frontClients{c: c, load: c.load(labtest.Load(100), frontURLs()...)}
	f.open()
	return f
}

// open opens 30 further connections.
func (f *frontClients) open() {
	every := labtest.Patience(labtest.Patience(400 * time.Millisecond)) // a slow machine has little to spare
	for _, url := range frontURLs() {
		f.held = append(f.held, f.c.start(lab.Outside, "probe", "hold", "--count", fmt.Sprint(heldEach),
			"--every", every.String(), "--duration", "1h",
			"--timeout", clientTimeout, url))
	}
	f.goOn("the start")
}

// goOn waits for answers on new connections and on all open ones. No request may have failed.
func (f *frontClients) goOn(after string) {
	t, since := f.c.t, time.Now()
	t.Helper()
	f.load.row(since, labtest.Load(20))
	labtest.Eventually(t, "the open connections to answer after "+after, func() error {
		for _, b := range append(slices.Clone(f.held), f.load.b) {
			ports := map[string]bool{}
			for _, r := range lines[probe.Reply](t, whole(b.text())) {
				if r.Err != "" {
					t.Fatalf("after %s: %s: %s", after, r.URL, r.Err)
				}
				if r.At.After(since) {
					ports[r.Answer.Client] = true
				}
			}
			if len(ports) < heldEach && b != f.load.b {
				return fmt.Errorf("%d of %d do", len(ports), heldEach)
			}
		}
		return nil
	})
}

// No request fails and no connection ends in planned moves, or while the holder's daemon restarts.
func TestE2EFloatingKeepsConnections(t *testing.T) {
	long(t)
	t.Parallel()
	c := withFront(t, 1, 2)
	for _, n := range three { // a former holder would route to the new one, and so hide a missing announcement
		c.sh(n, fmt.Sprintf("ip route add blackhole %s; ip -6 route add blackhole %s", front4, front6))
	}
	c.must("n1", "address", "move", "front", "n2")
	clients := c.frontClients()
	for i, to := range []string{"n3", "n1", "n2"} {
		c.must("n1", "address", "move", "front", to)
		if slices.ContainsFunc(without(three, to), c.hasFront) {
			t.Errorf("the move to %s has returned while another node has the address", to)
		}
		if got := c.frontOn(three...); got != to {
			t.Fatalf("%s has the address after a move to %s", got, to)
		}
		clients.goOn("the move to " + to)
		if i == 0 {
			clients.open()
		}
	}
	c.agree(three...)

	for _, kill := range []bool{false, true} {
		c.succeeds(c.Stop("n2", kill))
		if kill {
			c.awaitMetrics([]string{"n3"}, `gossip_members{state="dead"} = 1`)
		}
		c.succeeds(c.Start(t.Context(), "n2"))
		c.awaitMetrics([]string{"n2"}, `floating_held{address="front"} = 1`, `agent_connected = 1`,
			`floating_takeovers_total{address="front"} = 0`)
		clients.goOn("a restart of the daemon")
	}

	c.must("n1", "node", "update", "--availability", "pause", "n1")
	c.must("n1", "node", "update", "--availability", "drain", "n2")
	c.frontReported("n3", "")
	c.frontOn(three...)
	clients.goOn("a drain")

	c.must("n1", "node", "update", "--availability", "active", "n2")
	for _, kept := range clients.held { // a shutdown resets them, because they would hang when the host is off
		kept.stop()
		<-kept.done
	}
	clients.held = nil
	c.must("n3", "daemon", "shutdown")
	c.frontReported("n2", "")
	clients.goOn("a shutdown")
}

// A client that has missed the announcements still sends to the former holder, which is no router for anything else.
func TestE2EFormerHolderRoutesToTheNewOne(t *testing.T) {
	long(t)
	t.Parallel()
	c := withFront(t, 1, 1)
	c.must("n1", "address", "move", "front", "n2")
	macOf := func(host string) string { return strings.Fields(c.sh(host, "ip -brief link show eth0"))[2] }
	// The client's fixed entry also misdirects its answers to NDP, so n1 must know it already.
	c.sh("n1", "ip neigh replace 2001:db8::fe dev eth0 lladdr "+macOf(lab.Outside))
	c.sh(lab.Outside, fmt.Sprintf("ip neigh replace %s lladdr %s dev eth0; ip neigh replace %s lladdr %[2]s dev eth0", front4, macOf("n2"), front6))
	c.sh("n2", "sysctl -qw net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0")
	c.must("n1", "address", "move", "front", "n1")
	for _, url := range frontURLs() {
		c.answers(url)
	}
}

// The address stays and moves without managers. A stale holder whose daemon cannot act is silenced.
func TestE2EFloatingWithoutManagers(t *testing.T) {
	long(t)
	t.Parallel()
	c := withFront(t, 1, 3, "--constraint", "node.role==worker")
	workers := []string{"n2", "n3", "n4"}
	first := c.frontOn(workers...)
	c.succeeds(c.Stop("n1", true))
	for _, n := range workers {
		c.succeeds(c.Stop(n, false))
		c.succeeds(c.Start(t.Context(), n))
	}
	c.awaitMetrics([]string{first}, `floating_held{address="front"} = 1`,
		`floating_takeovers_total{address="front"} = 0`)

	c.succeeds(c.Kill(first))
	workers = without(workers, first)
	second := c.frontOn(workers...)
	for _, url := range frontURLs() {
		c.answers(url)
	}

	c.succeeds(c.Stop(second, true))
	c.succeeds(c.Cut(second))
	third := c.frontOn(without(workers, second)...)
	lan := c.watchFront()
	c.succeeds(c.Heal(second))
	c.awaitMetrics([]string{third}, `floating_conflicts_total{address="front"} > 0`)
	c.sh(second, fmt.Sprintf("ip address change %s/32 dev eth0 metric 7777 noprefixroute; "+
		"ip address change %s/128 dev eth0 metric 7777 noprefixroute nodad preferred_lft 0", front4, front6))
	lan.settlesOn(third) // not because the address has expired: it is now there for good
	c.succeeds(c.Start(t.Context(), second))
	lan.settlesOn(c.frontOn(workers...))
}

// The address is repaired, defended and diagnosed, and leaves a host with its node.
func TestE2EFloatingOnItsHost(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	c := withFront(t, 1, 1)
	c.must("n1", "address", "move", "front", "n2")
	c.diagnoses("n2", 0, "floating ok n2 answers probes from n1 for front")

	c.sh("n2", fmt.Sprintf("ip address del %s/128 dev eth0; nft delete table arp swarmnet_floating", front6))
	c.awaitMetrics([]string{"n2"}, "drift_repaired_total > 1")
	c.frontOn("n2")
	c.agree("n1", "n2")

	c.sh("n1", fmt.Sprintf("nft 'add table ip lan; "+
		"add chain ip lan in { type filter hook input priority 0; }; add rule ip lan in ip saddr %s drop'", front4))
	c.diagnoses("n1", 1, "floating wrong .*the network drops packets for this floating IP")
	c.sh("n1", "nft delete table ip lan")

	mac := c.macOf(lab.Outside)
	c.sh(lab.Outside, fmt.Sprintf("ip address add %s/32 dev eth0", front4))
	c.frontReported("n2", mac)
	c.diagnoses("n2", 1, "floating wrong .*MAC "+mac)
	c.sh(lab.Outside, fmt.Sprintf("ip address del %s/32 dev eth0", front4))

	c.sh("n1", "ip address add 198.51.100.1/24 dev eth0")
	c.sh(lab.Outside, "ip address add 198.51.100.9/24 dev eth0")
	c.refused("n1", 1, []string{mac}, "address", "create", "--ip", "198.51.100.9", "taken")

	bare := func(node string) {
		t.Helper()
		labtest.Eventually(t, node+" to have nothing of the address", func() error {
			if out := c.sh(node, "nft list tables; ip address"); strings.Contains(out, "swarmnet_floating") ||
				strings.Contains(out, "metric 7777") {
				return fmt.Errorf("it has\n%s", out)
			}
			return nil
		})
	}
	c.must("n2", "cluster", "leave")
	bare("n2")
	c.frontReported("n1", "")
	c.must("n1", "address", "rm", "front")
	bare("n1")
}

// The address returns to a node that still remembers closed connections from the clients' ports.
func TestE2EFloatingReturnsWithReusedPorts(t *testing.T) {
	slow(t)
	c := withFront(t, 1, 2)
	const settings = "cd /proc/sys/net/ipv4; "
	c.sh(lab.Outside, settings+"echo 0 >tcp_max_tw_buckets; echo 20000 20199 >ip_local_port_range")
	c.must("n1", "address", "move", "front", "n3")
	tally(t, c.askAll(200, frontURLs()...))
	c.must("n1", "address", "move", "front", "n2")
	clients := c.frontClients()
	c.sh(lab.Outside, settings+"echo 32768 60999 >ip_local_port_range")
	c.must("n1", "address", "move", "front", "n3")
	clients.goOn("the return")
}

// Each of Debian's firewalls lets the frames of the election and the segments of a handover through.
func TestE2EFloatingBesideFirewalls(t *testing.T) {
	slow(t)
	for _, f := range hostFirewalls {
		t.Run(f.name, func(t *testing.T) {
			testenv.NeedsPrograms(t, f.program)
			c, workers := withFront(t, 1, 2, "--constraint", "node.role==worker"), []string{"n2", "n3"}
			open := map[string]string{
				"ufw":       "ufw allow 7946; ufw allow 4789/udp",
				"firewalld": "firewall-cmd --add-port={7946/tcp,7946/udp,4789/udp}",
				"docker":    "iptables -P FORWARD DROP; ip6tables -P FORWARD DROP",
			}
			for _, n := range workers {
				c.bash(n, ownFiles+" && { "+f.start+"; "+open[f.name]+"\n"+f.allow+"\n}")
				c.answers(fmt.Sprintf("http://[%s]:8080", lab.Addr6(n)))
				c.answers(web(n))
			}
			c.must("n1", "address", "move", "front", "n2")
			clients := c.frontClients()
			for _, to := range []string{"n3", "n2"} {
				c.must("n1", "address", "move", "front", to)
				c.frontOn(workers...)
				clients.goOn("the move to " + to)
			}
			c.succeeds(c.Stop("n2", true))
			c.succeeds(c.Cut("n2"))
			c.frontOn("n3")
			lan := c.watchFront()
			c.succeeds(c.Heal("n2"))
			lan.settlesOn("n3")
		})
	}
}
