package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

const (
	cryptFile = "/run/swarmnet/netns/crypt"
	// tunnelPID is a script that prints the pid of wireguard-go in a lab's node, which has a pid namespace of its own.
	tunnelPID = `for p in /proc/[0-9]*; do case "$(tr '\0' ' ' <$p/cmdline)" in
		"swarmnet wireguard "*) echo ${p#/proc/};; esac; done 2>/dev/null`
)

// secretLab is a cluster of one manager and two workers. The service vault runs on n2, and the sandbox box on n1.
type secretLab struct {
	cluster
	wire *wiretap
}

// upSecret makes the lab and its network secret, with further flags.
func upSecret(t *testing.T, underlay lab.Underlay, flags string) secretLab {
	t.Helper()
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	c := cluster{labtest.Up(t, lab.Config{
		Binary: binary, Managers: 1, Workers: 2, Underlay: underlay, InitArgs: []string{"--node-down-after", "1h"},
	}), t}
	s := secretLab{c, c.tap()}
	for _, n := range three { // so that a stray packet would reach the switch
		c.sh(n, "ip route replace default via "+c.Addr(lab.Outside).String())
	}
	s.do("network create -d overlay --attachable --ipv6 --subnet %s --subnet %s -o vni=%d %s secret",
		secretSubnet, secretSubnet6, secretVNI, flags)
	s.do("service create --name vault --network secret --constraint node.hostname==n2 -p 8080:80 -- swarmnet whoami")
	c.box("box", "--network", "secret")
	s.works(three...)
	return s
}

// do runs a command line on the manager.
func (s secretLab) do(format string, args ...any) string {
	s.t.Helper()
	return strings.TrimSpace(s.must("n1", strings.Fields(fmt.Sprintf(format, args...))...))
}

func (s secretLab) published(node string) string {
	return "http://" + netip.AddrPortFrom(s.Addr(node), 8080).String()
}

// works waits until vault answers box, and clients of the entry nodes.
func (s secretLab) works(entries ...string) {
	s.t.Helper()
	s.reaches("box", "http://vault/json?"+secretWord)
	for _, n := range entries {
		s.answers(s.published(n) + "/json?" + secretWord)
	}
}

// talk sends requests to vault on all ways until the test ends.
func (s secretLab) talk() {
	load := fmt.Sprintf("probe load --duration 24h --rate %d ", labtest.Load(60))
	query := "/json?" + secretWord + " "
	s.do("run -d --network secret -- swarmnet %s", load+"http://vault"+query+s.published("n1")+query)
	s.start(lab.Outside, strings.Fields(load+s.published("n1")+query+s.published("n3")+query)...)
}

// carriesFullPackets waits for an MTU, and then downloads over the network and the mesh.
func (s secretLab) carriesFullPackets(mtu int) {
	s.t.Helper()
	labtest.Eventually(s.t, fmt.Sprint("an MTU of ", mtu), func() error {
		if got := s.mtu("box"); got != mtu {
			return fmt.Errorf("it is %d", got)
		}
		return nil
	})
	for _, out := range []string{
		s.do("exec box -- swarmnet probe fetch --octets 300000 http://vault/bytes/300000"),
		s.must(lab.Outside, "probe", "fetch", "--octets", "300000", s.published("n3")+"/bytes/300000"),
	} {
		if d := decode[probe.Download](s.t, out); d.Err != "" {
			s.t.Errorf("download: %+v", d)
		}
	}
}

// replacesKeys runs a command and waits until n1 and n2 have new keys.
func (s secretLab) replacesKeys(command string) {
	s.t.Helper()
	keys := func() []string {
		return strings.Split(s.do("node inspect --format {{.Description.WireGuardPubKey}} n1 n2"), "\n")
	}
	before := keys()
	s.do("%s", command)
	labtest.Eventually(s.t, "new keys", func() error {
		if now := keys(); now[0] == before[0] || now[1] == before[1] {
			return fmt.Errorf("%v became %v", before, now)
		}
		return nil
	})
}

func (s secretLab) hasNoTunnel(node string) {
	s.t.Helper()
	const table = "nft list tables | grep encrypted || true; "
	labtest.Eventually(s.t, "the tunnel of "+node+" to go", func() error {
		if left := s.sh(node, "ls "+cryptFile+"* || true; "+table+tunnelPID); left != "" {
			return fmt.Errorf("left: %s", left)
		}
		return nil
	})
}

func TestE2EEncryptedNetwork(t *testing.T) {
	alsoRaced()
	t.Parallel()
	s := upSecret(t, lab.Underlay{}, "--encrypted")
	s.carriesFullPackets(1390)
	s.sees(lab.Outside, s.Addr(lab.Outside), 1, s.published("n3"))
	s.reaches("box", s.published("n1"))
	s.printsSoon("true", "network", "inspect", "--format", "{{.Encrypted}}", "secret")
	s.printsSoon("encrypted by WireGuard ("+wireguard.Implementation(), "trace", "box", "vault:80")
	s.diagnoses("n1", 0, "encryption .* on UDP port 51820", "node ok n2 .*51820/udp")
	s.agree(three...)
	for line, why := range map[string]string{
		"network create -d overlay --encrypted -o mtu=1391 x":        "leaves 1390",
		"network create -d overlay -o encrypted=maybe x":             "true, false or no value",
		"network create -d overlay --encrypted -o encrypted=false x": "contradicts",
		"cluster update --encryption-port 4789":                      "is the data path port",
		"cluster update --encryption-key-lifetime 1s":                "at least 1m",
	} {
		s.refused("n1", 1, []string{why}, strings.Fields(line)...)
	}

	s.do("service create --name open --constraint node.hostname==n2 -p 8081:80 -- swarmnet whoami")
	s.answers("http://" + s.Addr("n3").String() + ":8081")

	s.agree("n3")
	s.stopDaemon("n3")
	s.works("n3")
	s.replacesKeys("node rm --force n3")
	s.works("n1")
	s.agree("n2")
	for _, r := range s.askWithin(time.Second, 1, s.published("n3"), "http://"+s.Addr("n3").String()+":8081") {
		if r.Err == "" {
			t.Errorf("the removed node still delivers: %+v", r)
		}
	}
	s.must("n3", "daemon", "reset", "--force", "--data-dir", s.Dir()+"/n3/data")
	s.hasNoTunnel("n3")
	s.must("n2", "cluster", "leave")
	s.hasNoTunnel("n2")
	s.sawOnlyWireGuard(s.wire)
}

// holdUDP starts a program on a node's host that binds a UDP port.
func (c cluster) holdUDP(node string, port int) {
	c.t.Helper()
	c.sh(node, fmt.Sprintf("swarmnet whoami --port %d >/dev/null 2>&1 &", port))
	labtest.Eventually(c.t, "the port to be bound", func() error {
		if c.sh(node, fmt.Sprintf("ss -Hlun sport = :%d", port)) == "" {
			return fmt.Errorf("nothing has port %d", port)
		}
		return nil
	})
}

// No command turns encryption on, moves it or adds a node if the tunnel would not get its port.
func TestE2EEncryptionPortIsTaken(t *testing.T) {
	t.Parallel()
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	s := secretLab{cluster: hosts(t, 4)}
	s.do("cluster init")
	join := []string{"cluster", "join", "--token", s.do("cluster join-token -q manager"), "192.0.2.1"}
	s.must("n2", join...)
	s.must("n3", join...)
	refused := func(line string, why ...string) {
		t.Helper()
		s.refused("n1", 1, why, strings.Fields(line)...)
	}
	s.holdUDP("n3", 51820)
	s.do("service create --name vpn --replicas 0 -p mode=host,published=51821,target=80,protocol=udp -- sleep 1000")
	s.must("n2", "run", "-d", "-p", "51822:80/udp", "--", "sleep", "1000")
	refused("cluster update --encrypt-all", "port 51820", "swarmnet (pid ", "on node n3", "--encryption-port")
	refused("network create -d overlay --encrypted secret", "port 51820", "on node n3")
	refused("cluster update --encrypt-all --encryption-port 7946", "the gossip of node")
	refused("cluster update --encrypt-all --encryption-port 51821", "service vpn")
	refused("cluster update --encrypt-all --encryption-port 51822", "a container", "on node n2")
	s.printsSoon("false", "network", "inspect", "--format", "{{.Encrypted}}", "ingress")

	s.do("cluster update --encryption-port 51823")
	s.do("network create -d overlay --encrypted secret")
	s.diagnoses("n1", 0, "node ok n2 .*51823/udp", "node ok n3 .*51823/udp")
	s.do("cluster update --encrypt-all") // the tunnels have the port
	refused("cluster update --encryption-port 51820", "on node n3")
	refused("service create -p 51823:80/udp -- sleep 1000", "used by encrypted networks")
	refused("service update --publish-add 51823:80/udp vpn", "used by encrypted networks")
	s.holdUDP("n4", 51823)
	s.refused("n4", 1, []string{"UDP port 51823 for encrypted networks is taken by swarmnet"}, join...)
}

// TestE2EEncryptAll encrypts a running cluster on an IPv6 underlay, narrows a path, moves the port, and goes back.
func TestE2EEncryptAll(t *testing.T) {
	slow(t)
	s := upSecret(t, lab.Underlay{IPv6: true}, "")
	s.hasNoTunnel("n1")
	s.do("cluster update --encrypt-all")
	s.carriesFullPackets(1358)
	s.agree(three...)
	if s.wire.clear.Load() == 0 {
		t.Error("the capture has missed the network while it was not encrypted")
	}
	wire := s.tap()
	s.works(three...)
	s.diagnoses("n1", 0, "encryption .* all overlay networks", "path-mtu ok")
	if err := s.Narrow("n2", 1450); err != nil {
		t.Fatal(err)
	}
	s.carriesFullPackets(1310)
	s.holdUDP("n2", 7947)
	s.stopDaemon("n2") // so that it cannot be asked for the port
	s.do("cluster update --encryption-port 7947")
	s.startDaemon("n2")
	s.printsSoon("UDP port 7947 is used", "node", "inspect", "n2")
	s.do("cluster update --encryption-port 51821")
	s.works(three...)
	s.sawOnlyWireGuard(wire)
	if n := wire.vxlan.Load(); n > 0 {
		t.Errorf("%d frames of VXLAN were not encrypted", n)
	}
	s.do("cluster update --encrypt-all=false")
	s.hasNoTunnel("n1")
	s.works(three...)
}

// mishaps returns the events of schedules. Each happens to a node.
func (s secretLab) mishaps(r *rand.Rand) map[string]func(node string) {
	script := func(text string) func(string) { // it fails if the last event is not repaired yet
		return func(node string) { s.sh(node, text+" || true") }
	}
	all := map[string]func(string){
		"key change": func(string) { s.replacesKeys("cluster update --rotate-encryption-keys") },
		"daemon killed": func(node string) {
			if err := s.Stop(node, true); err != nil {
				s.t.Fatal(err)
			}
			s.startDaemon(node)
			s.printsSoon("secret", "network", "ls")
		},
		"device lost without a daemon": func(node string) {
			s.agree(node)
			s.stopDaemon(node)
			s.sh(node, "nsenter -n"+cryptFile+" ip link del wg0")
			entry := strings.Replace(node, "n2", "n3", 1)
			if r := s.askWithin(300*time.Millisecond, 1, s.published(entry))[0]; r.Err == "" {
				s.t.Errorf("vault answers without a tunnel: %+v", r)
			}
			s.startDaemon(node)
			s.printsSoon("secret", "network", "ls")
		},
		"twin lost without a daemon": func(string) {
			s.agree("n3")
			s.stopDaemon("n3")
			s.sh("n3", "nsenter -n/run/swarmnet/netns/fabric ip link del br-0")
			s.askWithin(300*time.Millisecond, 1, s.published("n3"))
			s.startDaemon("n3")
		},
		"device lost":    script("nsenter -n" + cryptFile + " ip link del wg0"),
		"device down":    script("nsenter -n" + cryptFile + " ip link set wg0 down"),
		"namespace lost": script("umount -l " + cryptFile),
		"twin lost":      script("nsenter -n/run/swarmnet/netns/fabric ip link del br-0"),
		"routes or rules lost": func(node string) {
			s.damage(node, []string{"flush-routes", "delete-rules"}[r.IntN(2)], r.Uint64())
		},
		"set-up": func(node string) {
			s.must(node, "run", "--rm", "--network", "secret", "--",
				"swarmnet", "probe", "ask", "--timeout", "1s", "http://vault/json?"+secretWord)
		},
	}
	if wireguard.Implementation() == wireguard.Userspace {
		all["process killed"] = script("kill -9 $(" + tunnelPID + ")")
		all["peer without WireGuard"] = func(string) {
			s.sh("n3", "mount -t tmpfs none /dev/net")
			s.unable("n3", "has no WireGuard")
			s.sh("n3", "umount /dev/net")
			s.restart("n3")
		}
	}
	return all
}

// restart replaces the daemon of a worker, and waits for its session.
func (s secretLab) restart(node string) {
	s.t.Helper()
	s.stopDaemon(node)
	before := s.do("node inspect --format {{.Epoch}} %s", node)
	if err := s.StartVersion(s.t.Context(), node, binary); err != nil {
		s.t.Fatal(err)
	}
	s.printsSoon("true", "node", "inspect", "--format", `{{ne (print .Epoch) "`+before+`"}}`, node)
}

// unable restarts a worker that cannot encrypt. The managers must keep it off the network.
func (s secretLab) unable(node, why string) {
	s.t.Helper()
	s.restart(node)
	s.refused("n1", 1, []string{node, why}, "cluster", "update", "--encrypt-all")
	s.refused(node, 125, []string{why}, "run", "--rm", "--network", "secret", "--", "true")
	s.do("service create -d --name kept-off --network secret --constraint node.hostname==%s -- sleep 1000", node)
	s.printsSoon(why, "service", "ps", "--no-trunc", "kept-off")
	s.do("service rm kept-off")
}

// TestE2EEncryptionFailsClosed captures on the switch during random schedules of three events each. The network must
// work again after each schedule. Five schedules have every event.
func TestE2EEncryptionFailsClosed(t *testing.T) {
	slow(t)
	schedules, err := strconv.Atoi(os.Getenv("SWARMNET_SCHEDULES"))
	if err != nil {
		schedules = 5
	}
	seed := seeds.First(t)
	r := rand.New(rand.NewPCG(seed, 17))
	s := upSecret(t, lab.Underlay{}, "--opt encrypted")
	s.talk()
	mishaps := s.mishaps(r)
	var deck []string
	for i := range schedules {
		for range 3 {
			if len(deck) == 0 {
				deck = slices.Sorted(maps.Keys(mishaps))
				r.Shuffle(len(deck), func(a, b int) { deck[a], deck[b] = deck[b], deck[a] })
			}
			node := three[r.IntN(len(three))]
			t.Logf("seed %d, schedule %d: %s on %s", seed, i+1, deck[0], node)
			mishaps[deck[0]](node)
			deck = deck[1:]
		}
		s.agree(three...)
		s.works(three...)
		s.sawOnlyWireGuard(s.wire)
	}
	t.Logf("%d frames of WireGuard, %d clear ones", s.wire.wireGuard.Load(), s.wire.clear.Load())
}
