package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// Each name server of a leakLab has another address for the same names, so an answer shows the way of its query.
const (
	byStub     = "198.51.100.53"
	byUpstream = "198.51.100.7"
	byTunnel   = "198.51.100.99"
)

// leakLab is a node with the overlay network app, whose name server is outside or, as on Ubuntu, a stub.
type leakLab struct {
	cluster
	servers []*nameserver // those that the host asks, or could
	byHost  string        // the answer of the host's own name server
	tunnels int
	lookups int
}

// leakLabNames is the number of names that the servers know. Each lookup takes a new one, so that no cache answers.
const leakLabNames = 300

func leakLabRecords(answer string) (out []string) {
	for i := range leakLabNames {
		out = append(out, fmt.Sprintf("n%d.example=%s", i, answer))
	}
	return out
}

// onBothKindsOfHost runs a test beside a name server on the LAN, and beside systemd-resolved.
func onBothKindsOfHost(t *testing.T, test func(l *leakLab)) {
	testenv.NeedsPrograms(t, "nft")
	t.Parallel()
	upstream := lab.Addr(lab.Outside).String()
	for name, server := range map[string]string{"LAN": upstream, "stub": "127.0.0.53"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Underlay: lab.Underlay{IPv6: true}}), t}
			c.sh("n1", "echo nameserver "+server+" >"+c.Dir()+"/resolv.conf")
			l := &leakLab{cluster: c, byHost: byUpstream}
			l.servers = append(l.servers, c.nameserver(lab.Outside, leakLabRecords(byUpstream)...))
			if server != upstream {
				l.servers, l.byHost = append(l.servers, c.nameserver("n1", leakLabRecords(byStub)...)), byStub
			}
			c.sh("n1", `mkdir -p /run/systemd/resolve; echo nameserver `+upstream+` >/run/systemd/resolve/resolv.conf
				swarmnet network create -d overlay --attachable app`)
			test(l)
		})
	}
}

func (l *leakLab) service(name, flags string) {
	l.t.Helper()
	l.sh("n1", "swarmnet service create --update-monitor 100ms --name "+name+" "+flags+" -- sleep 1d")
}

func (l *leakLab) newName() string {
	l.lookups++
	return fmt.Sprintf("n%d.example", l.lookups%leakLabNames)
}

// answers checks the way of a container's next queries, over UDP and TCP.
func (l *leakLab) answers(container, want string) {
	l.t.Helper()
	for _, tcp := range []string{"--tcp=false", "--tcp"} {
		name := l.newName()
		if got := l.resolve(container, name, tcp); !slices.Equal(got.Answers, []string{want}) {
			l.t.Errorf("%s, %s: %+v, want %s", container, tcp, got, want)
		}
		if want == byTunnel {
			l.neverAsked(container, name)
		}
	}
}

// keepsSecret checks that a container's next query reaches none of the host's name servers.
func (l *leakLab) keepsSecret(container string) {
	l.t.Helper()
	name := l.newName()
	if out := l.tryLookup(container, name); strings.Contains(out, "198.51.100.") {
		l.t.Errorf("%s resolves an outside name: %s", container, out)
	}
	l.neverAsked(container, name)
}

// tryLookup does not wait for the timeout of a query that is dropped.
func (l *leakLab) tryLookup(container, name string) string {
	return l.sh("n1", "swarmnet exec "+container+" -- timeout -s KILL 1 swarmnet probe dns "+name+" || :")
}

// losesOutsideNames waits until the daemon has noticed that a container is confined.
func (l *leakLab) losesOutsideNames(container string) {
	l.t.Helper()
	labtest.Eventually(l.t, container+" to lose outside names", func() error {
		if out := l.tryLookup(container, l.newName()); strings.Contains(out, "198.51.100.") {
			return fmt.Errorf("it gets %s", out)
		}
		return nil
	})
	l.keepsSecret(container)
}

func (l *leakLab) neverAsked(container, name string) {
	l.t.Helper()
	for _, s := range l.servers {
		if asked := s.asked(name + "."); len(asked) > 0 {
			l.t.Errorf("the query of %s has reached the name server on %s: %+v", container, s.node, asked)
		}
	}
}

// in runs a script in the network namespace of a container.
func (l *leakLab) in(container, script string) {
	l.t.Helper()
	l.sh("n1", "swarmnet exec "+container+" -- sh -ec '"+script+"'")
}

// These route all packets into the device tun0.
const (
	routesOfOpenVPN   = "ip route add 0.0.0.0/1 via 10.99.0.1; ip route add 128.0.0.0/1 via 10.99.0.1"
	routesOfWireGuard = `ip route add default via 10.99.0.1 table 51820; ip rule add not fwmark 51820 table 51820
		ip rule add table main suppress_prefixlength 0`
)

// addTunnel gives a container the device tun0, without routes. It leads to a provider that answers DNS queries to the
// upstream's address itself, as VPN providers do. VXLAN stands in for WireGuard, which few test machines have.
func (l *leakLab) addTunnel(container string) {
	l.t.Helper()
	l.tunnels++
	const oneEnd = `ip addr add 10.98.0.%[1]d/24 dev wire; ip link set wire up
		ip link add tun0 type vxlan id 9 remote 10.98.0.%[2]d dstport 4999; ip addr add 10.99.0.%[1]d/24 dev tun0; ip link set tun0 up`
	provider, upstream := fmt.Sprint("provider", l.tunnels), lab.Addr(lab.Outside).String()
	l.box(provider, "--network", "none", "--cap-add", "NET_ADMIN")
	pidOf := func(name string) string {
		return "$(swarmnet inspect -f '{{.State.Pid}}' $(swarmnet ps -q --filter name=" + name + "))"
	}
	l.sh("n1", "ip link add wire netns "+pidOf(container)+" type veth peer name wire netns "+pidOf(provider))
	l.in(provider, fmt.Sprintf(oneEnd, 1, 2)+"; ip addr add "+upstream+"/32 dev lo")
	l.in(container, fmt.Sprintf(oneEnd, 2, 1))
	l.sh("n1", "(nsenter -n -t "+pidOf(provider)+" swarmnet probe nameserver --listen "+upstream+":53 "+
		strings.Join(leakLabRecords(byTunnel), " ")+" >/dev/null 2>&1 &)")
	l.scriptSays("n1", "swarmnet exec "+provider+" -- swarmnet probe dns --server "+upstream+":53 n0.example", byTunnel)
}

// ownKillSwitch is a firewall that lets packets leave only through the tunnel.
const ownKillSwitch = `nft "add table inet vpn; add chain inet vpn kill { type filter hook output priority 0; }
	add rule inet vpn kill oifname eth0 drop"`

func TestE2EDNSOfAServiceStaysInItsOwnTunnel(t *testing.T) {
	onBothKindsOfHost(t, func(l *leakLab) {
		l.service("vpn", "--network app --cap-add NET_ADMIN")
		l.service("plain", "--network app")
		l.answers("vpn.1", l.byHost) // a VPN client looks up its server first
		l.addTunnel("vpn.1")
		l.in("vpn.1", "ip route add 10.50.0.0/16 via 10.99.0.1")
		l.answers("vpn.1", l.byHost) // a split tunnel

		cached := l.newName()
		l.names("plain.1", cached, l.byHost)
		l.in("vpn.1", routesOfWireGuard)
		l.answers("vpn.1", byTunnel)
		l.names("vpn.1", cached, byTunnel)
		l.answers("plain.1", l.byHost)

		l.in("vpn.1", ownKillSwitch+"; ip link del tun0")
		l.keepsSecret("vpn.1")
		l.suffer("n1", daemonKilled)()
		l.scriptSays("n1", "swarmnet exec vpn.1 -- swarmnet probe dns plain", "NOERROR")
		l.keepsSecret("vpn.1")

		// To connect again, the client opens its firewall and looks up its server.
		l.in("vpn.1", "nft delete table inet vpn")
		l.answers("vpn.1", byUpstream)
	})
}

func TestE2EDNSOfAVPNsCompanionsStaysInTheTunnel(t *testing.T) {
	long(t)
	onBothKindsOfHost(t, func(l *leakLab) {
		l.sh("n1", "swarmnet network create local")
		for _, network := range []string{"local", "app"} {
			owner, companion := "vpn-"+network, "beside-"+network
			l.box(owner, "--network", network, "--cap-add", "NET_ADMIN")
			l.box(companion, "--network", "container:"+owner)
			l.answers(companion, l.byHost)
			l.addTunnel(owner)
			l.in(owner, routesOfOpenVPN)
			l.answers(companion, byTunnel)
		}

		// The tunnel is made by a container that joins later, and outlasts that container.
		l.box("host", "--network", "app")
		l.box("guest", "--network", "container:host", "--cap-add", "NET_ADMIN")
		l.addTunnel("guest")
		l.in("guest", routesOfOpenVPN)
		l.answers("host", byTunnel)
		l.must("n1", "rm", "-f", "guest")
		l.keepsOffTheHost("host")

		l.service("owner", "--network app --cap-add NET_ADMIN")
		l.addTunnel("owner.1")
		l.in("owner.1", routesOfWireGuard)
		l.service("sidecar", "--network service:owner")
		l.answers("sidecar.1", byTunnel)
	})
}

// keepsOffTheHost checks that a container's next query does not go to the host's stub.
func (l *leakLab) keepsOffTheHost(container string) {
	l.t.Helper()
	if out := l.tryLookup(container, l.newName()); strings.Contains(out, byStub) {
		l.t.Errorf("the host has asked for %s: %s", container, out)
	}
}

// The daemon must notice a tunnel through which no query has passed. A VPN may also be another container.
func TestE2EDNSFollowsOtherKindsOfVPN(t *testing.T) {
	long(t)
	onBothKindsOfHost(t, func(l *leakLab) {
		for _, name := range []string{"quiet", "routed", "cut", "gateway"} {
			l.box(name, "--network", "app", "--cap-add", "NET_ADMIN")
		}
		l.addTunnel("quiet")
		l.in("quiet", routesOfOpenVPN)
		l.awaitScript(script{node: "n1", text: "test -e /run/swarmnet/netns/armed-sb-" + l.inspectBox("n1", "quiet").ID})
		l.in("quiet", ownKillSwitch+"; ip link del tun0")
		l.keepsSecret("quiet")

		gateway, _, _ := strings.Cut(l.inspectBox("n1", "gateway").Endpoints[0].Addrs[0], "/")
		l.in("gateway", `nft "add table inet vpn; add chain inet vpn kill { type filter hook forward priority 0; policy drop; }"`)
		l.in("routed", "ip route replace default via "+gateway)
		l.keepsSecret("routed")
		l.in("cut", "ip route del default")
		l.keepsSecret("cut")
		l.answers("gateway", l.byHost)
	})
}

func TestE2EDNSOfOverlayTasksObeysTheHostsRules(t *testing.T) {
	long(t)
	onBothKindsOfHost(t, func(l *leakLab) {
		l.service("task", "--network app")
		l.service("published", "--network app -p 8080:80")
		l.box("bridged")
		l.sh("n1", "swarmnet network create -d overlay --ipv6 dual")
		l.service("dual", "--network dual")
		const chain = "add table inet vpn; add chain inet vpn kill { type filter hook forward priority 0; }; add rule inet vpn kill "
		for _, x := range []struct{ confine, free string }{
			{"nft '" + chain + "ip saddr 169.254.77.2 drop'", "nft delete table inet vpn"},
			{"ip rule add from 169.254.77.2 blackhole", "ip rule del from 169.254.77.2 blackhole"},
		} {
			l.answers("task.1", l.byHost)
			l.sh("n1", x.confine)
			l.losesOutsideNames("task.1")
			l.keepsSecret("published.1")
			l.answers("bridged", l.byHost)
			l.sh("n1", x.free)
			l.resolvesIn("task.1", l.newName(), l.byHost)
		}

		// Only a task with IPv6 is confined by a rule for it, and then asks over IPv6, too.
		file := l.Dir() + "/resolv.conf"
		if l.byHost == byStub {
			file = "/run/systemd/resolve/resolv.conf"
		}
		l.sh("n1", "echo nameserver "+lab.Addr6(lab.Outside).String()+" >"+file)
		l.answers("dual.1", l.byHost)
		l.sh("n1", "nft '"+chain+"ip6 saddr fd00:5377:6d00::2 drop'")
		l.losesOutsideNames("dual.1")
		l.answers("task.1", l.byHost)
	})
}

// The daemon reads no sets. But where a container on a bridge network asks the server itself, every rule applies.
func TestE2EDNSOfABridgeObeysRulesThatTheDaemonCannotRead(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	l := &leakLab{cluster: hosts(t, 1, "--dns", lab.Addr(lab.Outside).String())}
	l.servers = append(l.servers, l.nameserver(lab.Outside, leakLabRecords(byUpstream)...))
	l.sh("n1", "swarmnet network create --subnet 172.30.0.0/24 jail")
	l.box("inmate", "--network", "jail")
	l.answers("inmate", byUpstream)
	l.sh("n1", `nft 'table inet vpn { set jail { type ipv4_addr; flags interval; elements = { 172.30.0.0/24 }; }
		chain kill { type filter hook forward priority 0; ip saddr @jail drop; }; }'`)
	l.keepsSecret("inmate")
}

func TestE2EAllowToNoneGetsNoOutsideNames(t *testing.T) {
	onBothKindsOfHost(t, func(l *leakLab) {
		l.service("listed", "--network app --allow-to 203.0.113.7:443")
		l.service("bridged", "--allow-to 203.0.113.7:443")
		l.service("closed", "--network app --allow-to none")
		l.service("sidecar", "--network service:closed")
		l.service("own", "--network app --allow-to none --dns "+lab.Addr(lab.Outside).String())
		l.answers("listed.1", l.byHost)
		l.answers("bridged.1", l.byHost)
		for _, task := range []string{"closed.1", "sidecar.1", "own.1"} {
			l.keepsSecret(task)
			if got := l.resolve(task, "listed"); len(got.Answers) != 1 {
				l.t.Errorf("%s has lost the names of its network: %+v", task, got)
			}
		}
		l.sh("n1", "swarmnet trace closed.1 "+l.newName()+":443 2>&1 || true", "its egress policy is `none`")
		cached := l.newName()
		l.names("listed.1", cached, l.byHost)
		if got := l.resolve("closed.1", cached, "--tcp"); got.Rcode != "NXDOMAIN" {
			l.t.Errorf("a name in the host's cache: %+v, want NXDOMAIN", got)
		}

		l.sh("n1", "swarmnet service update --allow-to none bridged; swarmnet service update --allow-to any closed")
		l.losesOutsideNames("bridged.1")
		l.resolvesIn("closed.1", l.newName(), l.byHost)
	})
}
