package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// upPlainSecret returns three nodes with traffic to the services vault and front, which are on the network secret. That
// is not encrypted yet. The port of front leads to another network.
func upPlainSecret(t *testing.T) (liveLab, *liveTraffic) {
	t.Helper()
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	t.Log("WireGuard:", wireguard.Implementation())
	l := newLiveLab(managerWithWorkers(t, 2))
	for _, n := range three { // so that a stray packet would reach the switch
		l.sh(n, "ip route replace default via "+l.Addr(lab.Outside).String())
	}
	l.do("network create -d overlay --attachable --multicast --ipv6 --subnet %s --subnet %s -o vni=%d secret",
		secretSubnet, secretSubnet6, secretVNI)
	l.do("network create -d overlay --ipv6 open")
	const create = "service create --constraint node.hostname==n2 --name %s %s -- %s"
	l.do(create, "vault", "--network secret"+bothProtocols("published=8080,target=80"), l.peer("vault"))
	l.do(create, "front", "--network open --network secret"+bothProtocols("published=8081,target=80"), l.peer("front"))
	l.addClient("box", "n1", "--network secret")
	at := func(node string, port int) string { return fmt.Sprint(l.Addr(node), ":", port) }
	return l, l.startTraffic(
		liveWay{lab.Outside, at("n3", 8080)},
		liveWay{lab.Outside, at("n1", 8081)},
		liveWay{"box", "vault:81"},
		liveWay{"box", at("n1", 8080)}, // the fabric replaces the address of this client
	)
}

// Encryption goes on and off in place. The capture also has the replies of connections that began in plain text.
func TestE2EEncryptionChangesUnderTraffic(t *testing.T) {
	t.Parallel()
	l, traffic := upPlainSecret(t)
	tasks := func() string { return l.do("service ps -q vault front") }
	before := tasks()
	change := func(command string) {
		t.Helper()
		l.do("%s", command)
		traffic.lostNothing(command)
	}
	// The capture begins as soon as the command has returned.
	encrypt := func(command string) *wiretap {
		t.Helper()
		l.do("%s", command)
		wire := l.tap()
		traffic.lostNothing(command)
		l.sawOnlyWireGuard(wire)
		return wire
	}

	encrypt("network update --encrypted secret")
	l.agree(three...)
	l.printsSoon("encrypted by WireGuard", "trace", "box", "vault:80")
	change("network update --encrypted=false secret")

	wire := encrypt("cluster update --encrypt-all")
	if n := wire.vxlan.Load(); n > 0 {
		t.Errorf("%d frames of VXLAN were not encrypted", n)
	}
	l.agree(three...)
	// One reason for encryption takes over from the other, and the network is never readable.
	change("network update --encrypted secret")
	change("cluster update --encrypt-all=false")
	l.sawOnlyWireGuard(wire)

	change("network update --encrypted=false secret")
	l.agree(three...)
	secretLab{cluster: l.cluster}.hasNoTunnel("n2")
	if after := tasks(); after != before {
		t.Errorf("the tasks were\n%s\nand are\n%s", before, after)
	}
}

// A change of encryption waits while a node's firewall drops the packets of the new way, and traffic keeps the old one.
func TestE2EEncryptionWaitsForAFirewall(t *testing.T) {
	t.Parallel()
	l, traffic := upPlainSecret(t)
	waitsFor := func(port int, command string) {
		t.Helper()
		l.sh("n3", nftDrop("wall", "input", fmt.Sprint("udp dport ", port)))
		update := l.startCommand("n1", "sh", "-c", "swarmnet "+command+" 2>&1")
		update.prints(t, fmt.Sprintf("UDP port %d to open between node n3 and n1, n2", port))
		traffic.lostNothing("while " + command + " waits")
		l.sh("n3", "nft delete table inet admin")
		update.finish(t)
		traffic.lostNothing(command)
	}
	waitsFor(51820, "cluster update --encrypt-all")
	waitsFor(4789, "cluster update --encrypt-all=false")
}

// Without an ingress network, the nodes have no twin to test the tunnel with.
func TestE2EEncryptionChangesWithoutAnIngressNetwork(t *testing.T) {
	t.Parallel()
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	l := newLiveLab(managerWithWorkers(t, 1))
	l.do("network rm ingress")
	l.do("network create -d overlay --attachable app")
	l.addClient("a", "n1", "--network app")
	l.addClient("b", "n2", "--network app")
	traffic := l.startTraffic(liveWay{"a", "b:80"})
	for _, flag := range []string{"--encrypted", "--encrypted=false"} {
		l.do("network update %s app", flag)
		traffic.lostNothing(flag)
	}
}
