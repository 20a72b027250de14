package kernel

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// testFamily has the addresses of a family, and the variables with which scripts name them.
type testFamily struct {
	name, vars   string
	host, fabric string
	clients      map[string]string
}

var (
	testV4 = testFamily{
		name: "ip", host: "192.0.2.1", fabric: "169.254.77.2", clients: map[string]string{"a": "192.0.2.10", "b": "192.0.2.200"},
		vars: "IP=ip TYPE=ipv4_addr INET=inet HOST=192.0.2.1 A=192.0.2.10 B=192.0.2.200 NEAR=192.0.2.0/25 FAR=192.0.2.128/25",
	}
	testV6 = testFamily{
		name: "ip6", host: "2001:db8::1", fabric: "fd00::2", clients: map[string]string{"a": "2001:db8::10", "b": "2001:db8::200"},
		vars: "IP=ip6 TYPE=ipv6_addr INET=inet6 HOST=2001:db8::1 A=2001:db8::10 B=2001:db8::200 NEAR=2001:db8::/120 FAR=2001:db8::200/120",
	}
	testPorts = []int{80, 443, 5432}
)

// site is a host with clients. Its ports are either those of its own programs, or published behind a gate.
type site struct {
	t            *testing.T
	family       testFamily
	client, host *kerneltest.NS
	server       *kerneltest.NS
	gate         *Gate
	ports        []ingress.PortKey // the gate takes them for the published ones
}

// publishPorts does what the host's table of ingress/kernel does.
var publishPorts = fmt.Sprintf(`sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1; nft -f - <<END
table inet swarmnet_ingress {
	chain first { type nat hook prerouting priority -150; fib daddr type local meta priority set %[1]d; }
	chain prerouting {
		type nat hook prerouting priority -100
		meta priority { %[1]d, %[2]d } accept
		dnat ip to 169.254.77.2
		dnat ip6 to fd00::2
	}
}
END`, firewall.Unchecked, firewall.Refused)

func newSite(t *testing.T, f testFamily, isPublished bool) *site {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.NFTables)
	testenv.NeedsPrograms(t, "nft")
	s := &site{t: t, family: f, client: kerneltest.NewNamespace(t), host: kerneltest.NewNamespace(t)}
	s.ports = []ingress.PortKey{{Protocol: model.TCP, Published: 80}, {Protocol: model.UDP, Published: 514}}
	// link also pins the neighbours, because many rules here would drop NDP.
	link := func(a, b kerneltest.End) {
		kerneltest.Veth(t, 1500, a, b)
		for _, ends := range [][2]kerneltest.End{{a, b}, {b, a}} {
			script := ""
			for _, addr := range ends[1].Addrs {
				script += fmt.Sprintf("ip neigh replace %s lladdr %s dev %s;", netip.MustParsePrefix(addr).Addr(),
					ends[1].NS.Link(ends[1].Name).MAC, ends[0].Name)
			}
			sh(t, ends[0].NS, script)
		}
	}
	link(kerneltest.End{NS: s.host, Name: "eth0", Addrs: []string{"192.0.2.1/24", "2001:db8::1/64"}},
		kerneltest.End{NS: s.client, Name: "eth0", Addrs: []string{"192.0.2.10/24", "192.0.2.200/24", "2001:db8::10/64", "2001:db8::200/64"}})
	s.server = s.host
	if isPublished {
		s.server = kerneltest.NewNamespace(t)
		link(kerneltest.End{NS: s.host, Name: "swarmnet0", Addrs: []string{"169.254.77.1/30", "fd00::1/126"}},
			kerneltest.End{NS: s.server, Name: "uplink", Addrs: []string{"169.254.77.2/30", "fd00::2/126"}})
		sh(t, s.server, "ip route add default via 169.254.77.1; ip route add default via fd00::1")
		sh(t, s.host, publishPorts)
		s.gate = NewGate(Config{HostNS: s.host.Path, Link: "swarmnet0"}, netip.MustParseAddr(testV4.fabric), netip.MustParseAddr(testV6.fabric))
		t.Cleanup(func() { s.gate.Close() })
	}
	for _, port := range testPorts {
		s.server.Do(func() error {
			l, err := net.Listen("tcp", fmt.Sprintf(":%d", port))
			if err == nil {
				t.Cleanup(func() { l.Close() })
				go echo(l)
			}
			return err
		})
	}
	return s
}

func echo(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			_, _ = io.Copy(c, c)
		}()
	}
}

// run runs a script of the administrator, in which $T is a variant of iptables, and then a pass of the gate.
func (s *site) run(variant, script string) {
	s.t.Helper()
	sh(s.t, s.host, fmt.Sprintf("set -e; %s; T='%stables-%s -w'\n%s", s.family.vars, s.family.name, variant, script))
	s.pass()
}

// pass runs a pass of the gate, as after its next poll, and returns the changes.
func (s *site) pass() *plan.Plan {
	s.t.Helper()
	if s.gate == nil {
		return nil
	}
	ctx, p := plan.Follow(s.t.Context())
	if err := errors.Join(s.gate.Prepare(ctx, s.ports), s.gate.Status().Err); err != nil {
		s.t.Fatal(err)
	}
	for _, l := range s.gate.copies.lists {
		l.lastRead = reading{}
	}
	s.gate.updateLists()
	return p
}

// restart replaces the gate, as a restart of the daemon does.
func (s *site) restart(cfg Config) {
	s.gate.Close()
	s.gate = NewGate(cfg, s.gate.fabricAddrs...)
}

// silence is the time after which a client takes its packet for dropped. A slow machine can only hide an open port.
const silence = 40 * time.Millisecond

func (s *site) dial(network, client, port string, timeout time.Duration) (c net.Conn, err error) {
	from := netip.AddrPortFrom(netip.MustParseAddr(s.family.clients[client]), 0)
	d := net.Dialer{Timeout: timeout, LocalAddr: net.TCPAddrFromAddrPort(from)}
	if network == "udp" {
		d.LocalAddr = net.UDPAddrFromAddrPort(from)
	}
	err = netns.Do(s.client.Path, func() (err error) {
		c, err = d.Dial(network, net.JoinHostPort(s.family.host, port))
		return err
	})
	if err == nil {
		s.t.Cleanup(func() { c.Close() })
	}
	return c, err
}

// expect tries connections in their order. "a:80" must get from client a to port 80, and "!a:80" must not.
func (s *site) expect(connections string) {
	s.t.Helper()
	for i, word := range strings.Fields(connections) {
		target, isClosed := strings.CutPrefix(word, "!")
		client, port, _ := strings.Cut(target, ":")
		timeout := testwait.Limit
		if isClosed {
			timeout = silence
		}
		if _, err := s.dial("tcp", client, port, timeout); (err != nil) != isClosed {
			s.t.Fatalf("connection %d, %s, published: %t: %v\n%s", i+1, word, s.gate != nil, err, sh(s.t, s.host, "nft list ruleset"))
		}
	}
}

// eachFirewall runs a test in both families: once for a script of nft, and otherwise for each variant of iptables.
func eachFirewall(t *testing.T, script string, test func(t *testing.T, f testFamily, variant string)) {
	variants := []string{"nft", "legacy"}
	if !strings.Contains(script, "$T ") {
		variants = variants[:1]
	}
	for _, f := range []testFamily{testV4, testV6} {
		for _, variant := range variants {
			t.Run(f.name+"-"+variant, func(t *testing.T) {
				tool := f.name + "tables-" + variant
				testenv.NeedsPrograms(t, tool)
				if err := netns.Do(kerneltest.NewNamespace(t).Path, exec.Command(tool, "-S").Run); err != nil {
					t.Skipf("needs %s: %v", tool, err)
				}
				if strings.Contains(script, "ipset") {
					testenv.NeedsPrograms(t, "ipset")
				}
				test(t, f, variant)
			})
		}
	}
}

// input returns a script for a table with some objects, and a chain for incoming packets.
func input(objects, policy, rules string) string {
	return fmt.Sprintf("nft -f - <<END\ntable inet own {\n%s\nchain in {\ntype filter hook input priority 0; policy %s\n%s\n}\n}\nEND\n",
		objects, policy, rules)
}

const closedByIPTables = "$T -P INPUT DROP; $T -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT\n"

// Each case also runs against a program of the host, which shows that the expected results are the kernel's own.
func TestKernelPublishedPortsObeyRulesLikeAProgram(t *testing.T) {
	for name, c := range map[string]struct{ script, connections string }{
		"no rule":  {"", "a:80 b:5432"},
		"a policy": {closedByIPTables + "$T -A INPUT -p tcp -m multiport --dports 80,443 -j ACCEPT", "a:80 b:443 !a:5432"},
		"addresses and interfaces": {closedByIPTables + `$T -A INPUT -s $NEAR -d $HOST -p tcp --dport 5432 -j ACCEPT
			$T -A INPUT -i eth+ ! -s $A -p tcp --dport 80 -j ACCEPT; $T -A INPUT ! -i eth0 -j ACCEPT`,
			"a:5432 !b:5432 b:80 !a:80 !a:443"},
		"chains": {`$T -N one; $T -N two; $T -A INPUT -p tcp --syn -j one; $T -A INPUT -p tcp --dport 443 -j REJECT
			$T -A one -o eth0 -j DROP; $T -A one -s $A -g two; $T -A one -j DROP
			$T -A two -p tcp ! --dport 5432 -j RETURN; $T -A two -j LOG; $T -A two; $T -A two -j DROP`,
			"a:80 !a:443 !a:5432 !b:80"},
		"the table mangle": {"$T -t mangle -A INPUT -s $B -j DROP", "a:80 !b:80"},
		"a limit as by ufw": {closedByIPTables + `new='-p tcp --dport 80 -m conntrack --ctstate NEW -m recent'
			$T -A INPUT $new --set; $T -A INPUT $new --update --seconds 3600 --hitcount 3 -j REJECT; $T -A INPUT -p tcp --dport 80 -j ACCEPT`,
			"a:80 a:80 !a:80 b:80"},
		"an ipset": {"ipset create bans hash:net family $INET; ipset add bans $FAR; $T -A INPUT -m set --match-set bans src -j DROP",
			"a:80 !b:80"},
		"any match of iptables": {closedByIPTables + `$T -A INPUT -m iprange --src-range $A-$A -m addrtype --dst-type LOCAL \
			-m length --length 1:500 -m comment --comment office -j ACCEPT`, "a:80 !b:80"},

		"as by firewalld": {input("chain zone { tcp dport 80 accept; reject with icmpx admin-prohibited; }", "accept",
			"ct state { established, related } accept; ct status dnat accept; iifname vmap { eth0 : goto zone }"), "a:80 !a:443"},
		"verdict maps": {input("map ports { type inet_service : verdict; elements = { 80 : accept, 443 : drop }; }", "drop",
			"ct state vmap { established : accept, invalid : drop }; tcp dport vmap @ports; $IP saddr $A accept"),
			"b:80 !a:443 a:5432 !b:5432"},
		"intervals": {input("set office { type $TYPE; flags interval, timeout; elements = { $NEAR timeout 1h }; }", "drop",
			"$IP saddr @office tcp dport { 1-79, 81-1024, 5000-65535 } accept; $IP saddr != @office tcp dport 80 accept"),
			"a:443 a:5432 !a:80 b:80 !b:443"},
		"concatenations": {input("set pairs { type $TYPE . inet_service; flags interval; elements = { $FAR . 400-500 }; }", "drop",
			"$IP saddr . tcp dport @pairs accept; $IP daddr . tcp dport . ct state { $HOST . 80 . new, $HOST . 80 . established } accept"),
			"b:443 !a:443 a:80 !b:5432"},
		"bans as by CrowdSec": {input("set bans { type $TYPE; flags timeout; elements = { $B timeout 4h }; }\ncounter hits {}", "accept",
			"$IP saddr @bans counter name hits log drop"), "a:80 !b:80"},
		"a meter that bans": {input("set flood { type $TYPE; flags dynamic; }\nset bans { type $TYPE; flags dynamic; timeout 1h; }", "accept",
			"ct state new $IP saddr @bans drop\n"+
				"ct state new tcp dport 80 add @flood { $IP saddr limit rate over 1/day burst 2 packets } add @bans { $IP saddr } drop"),
			"a:80 a:80 a:443 !a:80 !a:443 b:80"},
		"an anonymous meter": {input("", "accept", "ct state new meter flood { $IP saddr limit rate over 1/day burst 1 packets } drop"),
			"a:80 !a:80 b:80"},
		"two base chains": {input("chain late { type filter hook input priority 9; tcp dport 443 drop; }", "drop",
			"tcp dport { 80, 443 } accept"), "a:80 !a:443 !a:5432"},
		"a catch-all": {input("", "accept", "tcp dport 80 accept; ct state vmap { established : accept, * : drop }"), "a:80 !a:443"},
		"a named limit": {input("limit once { rate 1/day burst 1 packets; }", "drop",
			"ct state established accept; tcp dport 80 limit name once accept"), "a:80 !a:443"},
		"a limit for each client": {closedByIPTables + `$T -A INPUT -p tcp -m hashlimit --hashlimit-name web --hashlimit-mode srcip \
			--hashlimit-upto 1/hour --hashlimit-burst 1 -j ACCEPT`, "a:80 !a:80 b:80"},
		"security groups as by Proxmox": {closedByIPTables + `$T -N group; $T -N mark; $T -A mark -j MARK --set-xmark 0x80000000/0x80000000
			$T -A group -j MARK --set-xmark 0/0x80000000; $T -A group -p tcp --dport 80 -g mark
			$T -A INPUT -j group; $T -A INPUT -m mark --mark 0x80000000/0x80000000 -j ACCEPT`, "a:80 !a:443"},
		"a mark of another table": {closedByIPTables + "$T -t mangle -A INPUT -s $A -j MARK --set-mark 5; $T -A INPUT -m mark --mark 5 -j ACCEPT",
			"a:80 !b:80"},
		"a mark of the connection": {input("", "drop", "ct state new tcp dport 80 ct mark set 5; ct mark 5 accept"), "a:80 !a:443"},
		"a trap": {`ipset create trap hash:ip family $INET; $T -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT
			$T -A INPUT -m set --match-set trap src -j DROP; $T -A INPUT -p tcp --dport 5432 -j SET --add-set trap src`,
			"a:80 a:5432 !a:80 b:80"},
		"ipsets of ports and interfaces": {closedByIPTables + `ipset create web bitmap:port range 1-1024; ipset add web 80
			ipset create lan hash:net,iface family $INET; ipset add lan $FAR,eth0; ipset add lan $NEAR,eth1
			ipset create way hash:ip,port,ip family $INET; ipset add way $A,443,$HOST
			$T -A INPUT -m set --match-set web dst -j ACCEPT; $T -A INPUT -m set --match-set lan src,src -j ACCEPT
			$T -A INPUT -m set --match-set way src,dst,dst -j ACCEPT`, "a:80 b:5432 !a:5432 a:443"},
		"a dormant table": {input("flags dormant", "drop", ""), "a:80"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachFirewall(t, c.script, func(t *testing.T, f testFamily, variant string) {
				for _, isPublished := range []bool{false, true} {
					s := newSite(t, f, isPublished)
					s.run(variant, c.script)
					s.expect(c.connections)
					if isPublished && s.gate.Status().Unrepeated != nil {
						t.Errorf("not repeated: %+v", s.gate.Status().Unrepeated)
					}
				}
			})
		})
	}
}

// answers reports whether the server echoes a byte.
func answers(c net.Conn, timeout time.Duration) bool {
	_ = c.SetDeadline(time.Now().Add(timeout))
	_, _ = c.Write([]byte{1})
	_, err := c.Read(make([]byte, 1))
	return err == nil
}

func TestKernelBansEndOpenConnections(t *testing.T) {
	for name, c := range map[string]struct{ jail, ban, unban string }{
		"by a rule": {"$T -N f2b; $T -A f2b -j RETURN; $T -I INPUT -p tcp -m multiport --dports 80,443 -j f2b",
			"$T -I f2b -s $B -j REJECT", "$T -D f2b 1"},
		"by an ipset": {"ipset create f2b hash:ip family $INET; $T -I INPUT -m set --match-set f2b src -j DROP",
			"ipset add f2b $B", "ipset del f2b $B"},
		"by a set": {input("set f2b { type $TYPE; }", "accept", "$IP saddr @f2b reject"),
			"nft add element inet own f2b { $B }", "nft delete element inet own f2b { $B }"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachFirewall(t, c.jail, func(t *testing.T, f testFamily, variant string) {
				s := newSite(t, f, true)
				s.run(variant, c.jail)
				innocent, errA := s.dial("tcp", "a", "80", testwait.Limit)
				banned, errB := s.dial("tcp", "b", "80", testwait.Limit)
				if errA != nil || errB != nil || !answers(banned, testwait.Limit) {
					t.Fatal("before the ban:", errA, errB)
				}
				s.run(variant, c.ban)
				if answers(banned, silence) || !answers(innocent, testwait.Limit) {
					t.Error("the ban must end one connection")
				}
				s.expect("a:80 !b:80")
				s.run(variant, c.unban)
				s.expect("b:80")
			})
		})
	}
}

// stream begins an unanswered UDP flow. The function sends another datagram, and reports whether that arrives.
func (s *site) stream() (arrives func(timeout time.Duration) bool) {
	t := s.t
	var sink net.PacketConn
	s.server.Do(func() (err error) {
		sink, err = net.ListenPacket("udp", ":514")
		return err
	})
	t.Cleanup(func() { sink.Close() })
	stream, err := s.dial("udp", "a", "514", 0)
	if err != nil {
		t.Fatal(err)
	}
	arrives = func(timeout time.Duration) bool {
		_, _ = stream.Write([]byte("line"))
		_ = sink.SetDeadline(time.Now().Add(timeout))
		_, _, err := sink.ReadFrom(make([]byte, 8))
		return err == nil
	}
	if !arrives(testwait.Limit) {
		t.Fatal("the port is closed")
	}
	return arrives
}

func TestKernelNewRuleEndsAStreamOfDatagrams(t *testing.T) {
	s := newSite(t, testV4, true)
	s.run("", "")
	arrives := s.stream()
	s.run("", input("", "drop", "ct state established accept"))
	if arrives(silence) {
		t.Error("the stream continues")
	}
}

func TestKernelRulesThatCannotBeRepeatedOpenNothing(t *testing.T) {
	for name, c := range map[string]struct {
		script, connections string
		action              firewall.Action
		part                string
	}{
		"an accept": {input("", "drop", "tcp dport 80 quota 1 mbytes accept; tcp dport 443 accept"), "!a:80 a:443", firewall.Accept, "quota"},
		"a drop":    {input("", "accept", "tcp dport 80 socket transparent 1 drop"), "!a:80 a:443", firewall.Drop, "socket"},
		"a return": {input("chain web { tcp dport 80 meta skuid 7 return; accept; }", "drop", "jump web"), "!a:80 a:443",
			firewall.Drop, "meta"},
		"a mark": {input("", "accept", "tcp dport 80 socket transparent 0 meta mark set 7; meta mark 7 drop"), "!a:80 a:443", firewall.Drop, "socket"},
		"an ipset": {"ipset create two hash:ip,port,net family $INET; $T -A INPUT -p tcp --dport 80 -m set --match-set two src,dst,dst -j DROP",
			"!a:80 a:443", firewall.Drop, "set"},
		"a queue": {"$T -A INPUT -p tcp --dport 80 -j NFQUEUE --queue-bypass", "!a:80 a:443", firewall.Drop, "NFQUEUE"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachFirewall(t, c.script, func(t *testing.T, f testFamily, variant string) {
				s := newSite(t, f, true)
				s.run(variant, c.script)
				s.expect(c.connections)
				port := func(n uint16) firewall.Published {
					return firewall.Published{Protocol: "tcp", Number: n, To: netip.AddrPortFrom(netip.MustParseAddr(f.fabric), n)}
				}
				got := s.gate.Status().Unrepeated
				if len(got) != 1 || got[0].Rule.Action != c.action || got[0].Part != c.part ||
					!got[0].Affects(port(80), "eth0") || got[0].Affects(port(443), "eth0") {
					t.Errorf("not repeated: %+v", got)
				}
			})
		})
	}
}

func TestKernelGateFailsClosedAndRests(t *testing.T) {
	s := newSite(t, testV4, true)
	s.expect("!a:80") // the rules have not been read
	s.run("", input("set bans { type $TYPE; flags timeout; elements = { $B timeout 1h }; }", "drop",
		"ct state established accept; $IP saddr @bans drop; tcp dport { 80, 443 } counter accept"))
	s.expect("a:80 !b:80 !a:5432")
	generation := func() (gen uint32) {
		if err := nft.With(s.host.Path, &nft.Clocks{}, func(c *nft.Conn) (err error) { gen, err = c.Generation(); return err }); err != nil {
			t.Fatal(err)
		}
		return gen
	}
	before, cfg := generation(), s.gate.cfg
	s.pass()
	s.restart(cfg)
	s.pass()
	if generation() != before {
		t.Error("an idle or restarted gate changes a table")
	}
	if rules := sh(t, s.host, "nft list ruleset"); strings.Contains(rules, "established-hook") {
		t.Errorf("each packet passes a copy, although the host accepts open connections at once:\n%s", rules)
	}

	sh(t, s.host, `(echo flush ruleset; nft list ruleset) | nft -f -`) // a host may save its rules
	s.pass()
	s.expect("a:80 !b:80 !a:5432")

	copied := s.gate.copies.rules.tables[0].TableID
	for _, damage := range []string{"delete table %s", "flush table %s", "add table %s { flags dormant\\; }"} {
		sh(t, s.host, "nft "+fmt.Sprintf(damage, copied))
		if drift := s.pass().Unexpected(); !slices.Equal(drift, []string{"+ table " + copied.String()}) {
			t.Errorf("after %s, the drift is %q", damage, drift)
		}
		s.expect("a:80 !a:5432")
	}
	sh(t, s.host, "nft add rule inet own in tcp dport 5432 accept")
	if drift := s.pass().Unexpected(); drift != nil {
		t.Errorf("a new rule is drift: %q", drift)
	}
	s.expect("a:5432")

	cfg.Off = true
	s.restart(cfg)
	s.pass()
	s.expect("b:80")
	if err := s.gate.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.expect("!a:80")
	if tables := sh(t, s.host, "nft list tables"); strings.Contains(tables, firewall.GateTables) {
		t.Errorf("left behind: %s", tables)
	}
}

func TestKernelIncomingRulesAreReadAgainOnlyAfterAChange(t *testing.T) {
	s := newSite(t, testV4, true)
	read := func() []firewall.Rule {
		chains, err := s.gate.Incoming(t.Context())
		if err != nil || len(chains) != 1 {
			t.Fatalf("got %+v, %v", chains, err)
		}
		return chains[0].Rules
	}
	s.run("nft", "nft 'table inet host { chain in { type filter hook input priority 0; tcp dport 80 drop; }; }'")
	if first, second := read(), read(); &first[0] != &second[0] {
		t.Error("the rules were read twice")
	}
	sh(t, s.host, "nft add rule inet host in tcp dport 443 drop")
	if rules := read(); len(rules) != 2 {
		t.Errorf("after a second rule, got %+v", rules)
	}
}

func TestKernelGateFollowsALongListOfBans(t *testing.T) {
	s := newSite(t, testV4, true)
	var bans []string
	for i := range 30_000 {
		bans = append(bans, fmt.Sprintf("10.0.%d.%d", i>>8, i&255))
	}
	s.run("", input("set bans { type $TYPE; flags timeout; }", "accept", "$IP saddr @bans drop"))
	for chunk := range slices.Chunk(bans, 3000) { // an ordinary user's transactions are small
		sh(t, s.host, "nft add element inet own bans { "+strings.Join(chunk, ",")+" }")
	}
	s.run("", "nft add element inet own bans { $A timeout 1h }")
	s.expect("!a:80 b:80")
	s.run("", "nft add element inet own bans { $B timeout 1s }")
	testwait.NoError(t, "the ban to expire", func() error {
		s.pass()
		_, err := s.dial("tcp", "b", "80", silence)
		return err
	})
	s.expect("!a:80")
}

// The kernel's listings are the only input, but a new kernel may have expressions that this version does not know.
func FuzzCopy(f *testing.F) {
	for _, rule := range fuzzRules(f) {
		f.Add(rule, make([]byte, 200))
	}
	f.Fuzz(func(t *testing.T, rule, legacy []byte) {
		table := inputTable{
			id: nft.TableID{Family: nft.INet}, bases: []inputChain{{"in", true, 0}},
			rules:    func(string) ([][]attrs, error) { return [][]attrs{attrs(rule).list(unix.NFTA_RULE_EXPRESSIONS)}, nil },
			set:      func(string) (attrs, error) { return rule, nil },
			elements: func(string) ([]element, error) { return []element{parseElement(rule)}, nil },
			object:   func(uint32, string) (nft.RawObject, error) { return nft.RawObject{Data: rule}, nil },
			ipset: func(uint16) (*ipsetSource, error) {
				return &ipsetSource{layout: ipsetLayout{dims: ipsetDimensions["hash:ip,port"]}}, nil
			},
		}
		tables := []inputTable{table}
		if parsed, err := parseLegacyTable(nft.TableID{Family: nft.IPv4}, 0, 152, legacy); err == nil {
			parsed.ipset = table.ipset
			tables = append(tables, parsed)
		}
		for _, copied := range copyTables(tables, []stage{openingStage()}).tables {
			if copied.err != nil || len(copied.Chains) == 0 {
				t.Errorf("%d chains: %v", len(copied.Chains), copied.err)
			}
		}
	})
}
