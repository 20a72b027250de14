package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// symptomFaults returns faults of the host n3 that only an end-to-end check finds.
func symptomFaults() []fault {
	of := func(name, script, undo, says string) fault {
		return fault{name: name, object: "node n3", says: says, mend: byHand("n3", undo),
			inject: func(c cluster) { c.sh("n3", script) }}
	}
	const flush, port = "nft delete table inet admin", `mesh 192.0.2.3:8080 \(web\): connections `
	const fabric = "nsenter --net=/run/swarmnet/netns/fabric "
	const task = "nsenter -n -t $(pgrep -f '^swarmnet whoami') "
	const innerTCP = "@th,312,8 6" // the protocol of the inner IPv4 header, behind those of UDP, VXLAN and Ethernet
	all := []fault{
		of("leftover DNAT", nftRule("nat", "prerouting",
			"tcp dport 8080 dnat ip to 192.0.2.99:81"), flush, port+"reach the host.*NAT rule .*: rule 1 of chain c of table inet admin"),
		of("lossy link", nftDrop("wire", "prerouting", "iif eth0 numgen random mod 100 < 15"), flush,
			`loss packet loss: \d+ % of the probes between it and n`),
		of("redirect that answers", nftRule("nat", "prerouting", "tcp dport 8080 redirect to :7946"), flush,
			port+"reach the host.*NAT rule .* to 192.0.2.3:7946"),
		of("port dropped", nftDrop("wire", "prerouting", "tcp dport 8080"), flush, port+".*rule 1 of chain wire"),
		of("replies dropped", nftDrop("out", "postrouting", "tcp sport 8080"), flush,
			port+".*the host drops these on their way out fix: on n3: look for a rule"),
		// The daemon keeps each interface forwarding for as long as ip_forward is 0.
		of("link does not forward", "sysctl net.ipv4.ip_forward=1 net.ipv4.conf.eth0.forwarding=0",
			"sysctl net.ipv4.conf.eth0.forwarding=1", "firewall forwarding fails: the host reaches"),
		of("rule in the fabric", fabric+nftRule("filter", "prerouting", "tcp dport 8080 drop"), fabric+flush,
			port+"are dropped inside the fabric"),
		of("TCP lost inside VXLAN", nftDrop("wire", "prerouting", "udp dport 4789 "+innerTCP), flush,
			"mesh TCP over VXLAN times out: .* fix: .*`ethtool -K IFACE tx-checksum-ip-generic off`"),
		of("route to a peer", "ip route add blackhole 192.0.2.2", "ip route del blackhole 192.0.2.2",
			"node .*unreachable route to 192.0.2.2 on n3"),
		of("read-only disk", `mount --bind `+dataDir+` `+dataDir+`; mount -o remount,bind,ro `+dataDir,
			"umount "+dataDir, "disk a write to .* fails: read-only file system"),
		of("IPsec policy", "ip xfrm policy add dst 192.0.2.2 proto udp dport 4789 dir out tmpl proto esp",
			"ip xfrm policy flush", "node .*an IPsec policy for 192.0.2.2 on n3"),
		of("resolver", task+nftRule("filter", "output", "ip daddr 127.0.0.11 drop"), task+flush, "resolver web on n3"),
	}
	all[len(all)-1].object = "service web"
	all[0].quick, all[1].quick = true, true
	return all
}

// dataDir is the data directory of a node, in a script.
const dataDir = `"$(swarmnet doctor --local | grep -o '/[^ ]*/data' | head -1)"`

func nftRule(kind, hook, rule string) string {
	return fmt.Sprintf("nft 'add table inet admin; add chain inet admin c { type %s hook %s priority -101; }; "+
		"add rule inet admin c %s'", kind, hook, rule)
}

func TestE2EDoctorNamesTwinMACs(t *testing.T) {
	slow(t)
	set := func(mac string) func(cluster) {
		return func(c cluster) { c.sh("n3", "ip link set eth0 address "+mac) }
	}
	var own string
	const read = "ip -br link show eth0 | awk '{print $3}'"
	injectAndMend(t, fault{object: "node n3", says: "address duplicate MAC address: it and n2",
		inject: func(c cluster) { own = c.sh("n3", read); set(c.sh("n2", read))(c) },
		mend:   func(c cluster, _ string) { set(own)(c) },
	}, fault{object: "node n2", says: "address duplicate MAC address: it and n3", inject: func(cluster) {}, mend: func(c cluster, _ string) {
		for _, n := range []string{"n1", "n2", "n3", lab.Outside} {
			c.sh(n, "ip neigh flush dev eth0")
		}
	}})
}

// Neither the programs nor the flows see the probes of published ports.
func TestE2EDoctorLeavesNoTraces(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.sh("n1", "swarmnet service create --name web --mode global -p 8080:80 -- swarmnet whoami")
	const counter = `awk '/^Tcp: [0-9]/ {print "opened", $7, "segments", $11}'`
	c.awaitOutput("n1", "swarmnet doctor >/dev/null && swarmnet exec $(swarmnet ps -q) -- cat /proc/net/snmp | "+
		counter, "^opened 0 segments [1-9]")
	c.sh("n1", "swarmnet flows >/run/flows; absent web /run/flows")
}

// randomDamage returns a script that harms the routes, rules, links or limits of a node. It may be harmless.
func randomDamage(r *rand.Rand) string {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	const task = "$(pgrep -f '^swarmnet whoami')"
	inside := pick("", "", "nsenter --net=/run/swarmnet/netns/fabric ", "nsenter -n -t "+task+" ")
	hook := pick("prerouting", "input", "forward", "output", "postrouting")
	to := pick("192.0.2.1", "192.0.2.2", "192.0.2.3", "169.254.77.2", "169.254.77.1")
	match := pick("tcp dport 8080", "tcp sport 8080", "tcp dport 80", "tcp sport 80", "udp dport 4789", "ip daddr "+to,
		"udp sport 61000-61062", "ct status dnat", "meta l4proto tcp", "numgen random mod 100 < 30", "ct state new")
	link := pick("eth0", "swarmnet0")
	return pick(
		inside+nftRule("filter", hook, match+" drop"),
		inside+nftRule("filter", hook, match+" "+pick("drop", "meta mark set 77", "ip ttl set 1")),
		nftRule("nat", "prerouting", "tcp dport 8080 "+pick("redirect to :9", "dnat ip to 192.0.2.99", "accept")),
		inside+"ip route add "+pick("blackhole ", "unreachable ", "prohibit ", "dev lo ")+to,
		inside+"ip rule add priority 0 "+pick("iif "+link, "to "+to, "ipproto tcp")+" blackhole",
		"ip neigh replace "+to+" lladdr 02:00:00:00:00:77 dev "+link,
		"ip link set "+link+" "+pick("down", "mtu 1300", "arp off"),
		"tc qdisc add dev "+link+" root "+pick("pfifo limit 0", "tbf rate 8kbit burst 1600 limit 1600"),
		"sysctl net.ipv4."+pick("ip_forward=0",
			"conf."+link+".forwarding=0", "conf.all.rp_filter=1", "ip_default_ttl=1"),
		pick("kill -STOP ", "prlimit --nofile=4:4 --pid ")+task,
	)
}

// An unharmed cluster has no fault. If requests keep failing after random damage to a node, doctor names that node, or
// its task.
func TestE2EDoctorAtRandom(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	for _, seed := range seeds.Take(t, 24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r, c := rand.New(rand.NewPCG(seed, 0)), managerWithWorkers(t, 2)
			c.sh("n1", "swarmnet service create --name web --mode global -p 8080:80 -- swarmnet whoami")
			failing := func() bool {
				var failed atomic.Bool
				var wg sync.WaitGroup
				for _, n := range three {
					wg.Go(func() {
						for _, reply := range c.askWithin(time.Second, 5, web(n)) {
							failed.CompareAndSwap(false, reply.Err != "")
						}
					})
				}
				wg.Wait()
				return failed.Load()
			}
			for _, n := range three {
				c.servedBy(n, false, 3)
			}
			if wrong := c.faults("n1"); len(wrong) > 0 {
				t.Fatalf("an unharmed cluster has %+v", wrong)
			}
			node, damage := three[1+r.IntN(2)], randomDamage(r)
			c.sh(node, damage)
			var wrong []verdict
			for range 3 { // the daemons repair or avoid some damage
				if !failing() {
					t.Logf("%s: %s: harmless", node, damage)
					return
				}
				wrong = c.faults("n1")
				if i := slices.IndexFunc(wrong, func(v verdict) bool {
					return v.Object == node || v.Object == "web" && strings.HasPrefix(v.Found, "web on "+node+":")
				}); i >= 0 {
					t.Logf("%s: %s: found: %s", node, damage, wrong[i].Found)
					return
				}
			}
			if failing() {
				t.Errorf("%s: %s: requests keep failing, and doctor finds %+v", node, damage, wrong)
			}
		})
	}
}

func TestE2EDoctorNamesASlowDisk(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "strace")
	c := managerWithWorkers(t, 1)
	nodes, err := c.Nodes()
	c.succeeds(err)
	c.sh("n1", fmt.Sprint("strace -f -e inject=fsync,fdatasync:delay_enter=2500ms -p ", nodes[0].Daemon.PID,
		" >/dev/null 2>&1 &"))
	c.awaitOutput("n1", "swarmnet doctor -q", `(?s)commit +note.*fix n1 first.*disk +wrong +node n1 +(slow disk: )?a write to`)
}

const doctorInOneLine = "{ swarmnet doctor || true; } | tr -s ' \\n' ' '"

func TestE2EDoctorExplainsHostGateway(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 0)
	c.sh("n1", "nft 'add table inet admin; add chain inet admin c { type filter hook input priority 0; }; "+
		"add rule inet admin c tcp dport 5432 drop'")
	c.sh("n1", `swarmnet network create -d overlay app
		swarmnet service create --name api --network app --host db:host-gateway -- sh -c 'while sleep 0.2; do
			for port in 5432 6379; do swarmnet probe ask --timeout 1s http://db:$port >/dev/null; done; done'`)
	c.awaitOutput("n1", doctorInOneLine, "host-gateway.* firewall drops them.* on swarmnet0 to any port 5432")
	c.awaitOutput("n1", doctorInOneLine, "host-gateway.* listen on 0.0.0.0:6379")
	c.awaitOutput("n1", "swarmnet doctor", `(?s)^CHECK[^\n]*\nconnect .*Summary: connections from api are failing`)
}
