package kernel

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// aloneInBothFamilies returns a single node with the bridge network lan, for a parallel test.
func aloneInBothFamilies(t *testing.T) (*cluster, *testNode) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPv6)
	c, n := alone(t)
	c.underlay6()
	return c, n
}

// routeOutside gives the outside host another address, and the first node a route to it.
func (c *cluster) routeOutside(prefix string) {
	p, host := netip.MustParsePrefix(prefix), c.nodes[0].host
	c.outside.With(func(conn *nl.Conn) error { return conn.AddAddr(c.outside.Link("eth0").Index, p) })
	host.With(func(conn *nl.Conn) error { return conn.ReplaceRoute(nl.Route{Dst: p, Index: host.Link("eth0").Index}) })
}

// addHostRule gives the host a table of its administrator, with one rule.
func (n *testNode) addHostRule(name string, at *nft.Base, parts ...nft.Part) {
	n.c.t.Helper()
	chain := nft.Chain{Name: name, Base: at}
	addRule(&chain, parts...)
	err := withNFT(n.host.Path, func(c *nft.Conn) error {
		_, err := c.Ensure(context.Background(), &nft.Memo{}, nft.Table{Family: nft.INet, Name: name, Chains: []nft.Chain{chain}})
		return err
	})
	if err != nil {
		n.c.t.Fatal(err)
	}
}

// fabricFlowsTo counts the fabric's conntrack entries for a destination port.
func (n *testNode) fabricFlowsTo(port uint16) (count int) {
	n.fabricNS().With(func(c *nl.Conn) error {
		_, err := c.DeleteFlows(func(f nl.Flow) bool {
			if f.Dst.Port() == port {
				count++
			}
			return false
		})
		return err
	})
	return count
}

// A rule for a bridge's subnet matches its containers, and one for the fabric's address does not.
func TestKernelHostRulesSeeBridgeSubnets(t *testing.T) {
	c, n := aloneInBothFamilies(t)
	box := c.guest6("box", "lan", 0, 2)
	c.guest("web", 0, "dmz", "172.18.1.2", publish("", 5060, 5060)...)
	forward := baseChain("filter", unix.NF_INET_FORWARD, priorityFilter)
	for i, x := range []struct {
		source, server, host string
		matches              bool
	}{
		{"172.18.0.0/24", outsideAddr, "192.0.2.1", true},
		{"fd18::/64", "[2001:db8:1::2]", "2001:db8:1::1", true},
		{fabricEnd + "/32", outsideAddr, "192.0.2.1", false},
		{fabricEnd6 + "/128", "[2001:db8:1::2]", "2001:db8:1::1", false},
	} {
		port := uint16(9000 + i)
		serve(t, c.outside, "outside", int(port))
		server := fmt.Sprint(x.server, ":", port)
		saw(t, box, server, "outside", x.host)
		n.addHostRule(fmt.Sprint("confine", i), forward, nft.SaddrIn(netip.MustParsePrefix(x.source)),
			nft.L4Proto(unix.IPPROTO_TCP), nft.Dport.Is(port), nft.RejectTCP())
		for _, from := range []string{":0", ":5060"} { // a taken port is no way around the rule
			conn, err := dial(box, "tcp", from, server)
			if err == nil {
				conn.Close()
			}
			if (err != nil) != x.matches {
				t.Errorf("from port %s, with a rule for %s: %v", from, x.source, err)
			}
		}
	}
}

func TestKernelHostSNATComesFirst(t *testing.T) {
	c, n := aloneInBothFamilies(t)
	second := netip.MustParsePrefix("192.0.2.77/24")
	n.host.With(func(conn *nl.Conn) error { return conn.AddAddr(n.host.Link("eth0").Index, second) })
	chosen, other := c.guest("chosen", 0, "lan", "172.18.0.2"), c.guest("other", 0, "dmz", "172.18.1.2")
	n.addHostRule("second_address", baseChain("nat", unix.NF_INET_POST_ROUTING, prioritySrcNAT),
		nft.SaddrIn(netip.MustParsePrefix("172.18.0.0/24")), nft.SNATTo(second.Addr()))
	serve(t, c.outside, "outside", 9000)
	saw(t, chosen, outsideAddr+":9000", "outside", "192.0.2.77")
	saw(t, other, outsideAddr+":9000", "outside", "192.0.2.1")
}

// A container with NET_RAW or NET_ADMIN can write any source. None from outside its subnet may leave the fabric.
func TestKernelNoSandboxSendsWithAnothersAddress(t *testing.T) {
	c, n := aloneInBothFamilies(t)
	c.local("routed", 2, map[string]string{overlay.OptionMasquerade: "false"})
	boxes := []*kerneltest.NS{c.guest6("box", "lan", 0, 2), c.guest6("router", "routed", 2, 2)}
	c.guest6("other", "dmz", 1, 2)
	link := n.host.Capture(overlaykernel.HostLink)
	sent := 0
	for _, box := range boxes {
		for _, text := range []string{"192.0.2.9", "172.18.1.2", "2001:db8:1::9", "fd18:0:0:1::2"} {
			forged, server := netip.MustParseAddr(text), outsideAddr+":9000"
			if forged.Is6() {
				server = "[2001:db8:1::2]:9000"
			}
			box.With(func(conn *nl.Conn) error {
				return conn.AddAddr(box.Link("eth0").Index, netip.PrefixFrom(forged, forged.BitLen()))
			})
			conn, err := dial(box, "udp", netip.AddrPortFrom(forged, 0).String(), server)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = conn.Write([]byte("forged"))
			conn.Close()
			sent++
			link.Await("the datagram from "+text, sent, endsWith("forged"))
			if link.Count(hasSource(forged)) > 0 {
				t.Errorf("a datagram has left the fabric from %s", forged)
			}
		}
	}
}

func endsWith(text string) func([]byte) bool {
	return func(frame []byte) bool { return string(frame[max(0, len(frame)-len(text)):]) == text }
}

func hasSource(a netip.Addr) func([]byte) bool {
	const ethernet = 14
	start := ethernet + 12
	if a.Is6() {
		start = ethernet + 8
	}
	end := start + a.BitLen()/8
	return func(frame []byte) bool { return len(frame) > end && string(frame[start:end]) == string(a.AsSlice()) }
}

func TestKernelSourcePortsOnABridge(t *testing.T) {
	c, n := aloneInBothFamilies(t)
	sip, other := c.guest6("sip", "lan", 0, 2, publish("", 5060, 5060)...), c.guest6("other", "lan", 0, 3)
	serve(t, c.outside, "outside", 9000)
	for _, server := range []string{outsideAddr + ":9000", "[2001:db8:1::2]:9000"} {
		for _, network := range []string{"tcp", "udp"} {
			if _, as := askFrom(t, other, network, ":5060", server); as.Port() < 32768 {
				t.Errorf("%s: another's port arrives as %s", network, as)
			}
			if _, as := askFrom(t, other, network, ":700", server); as.Port() != 700 {
				t.Errorf("%s: a free port arrives as %s", network, as)
			}
			if _, as := askFrom(t, sip, network, ":5060", server); as.Port() != 5060 {
				t.Errorf("%s: the own port arrives as %s", network, as)
			}
		}
	}

	t.Log("the port passes to the other sandbox")
	peer, err := dial(c.outside, "udp", ":5070", "192.0.2.1:5060")
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	registers(t, sip, peer)
	c.set.Tasks["other"] = model.Task{ID: "other", Node: n.id, Ports: c.set.Tasks["sip"].Ports, Desired: model.DesireRunning}
	c.remove("sip")
	c.apply()
	if _, as := askFrom(t, other, "udp", ":5060", outsideAddr+":9000"); as.Port() != 5060 {
		t.Errorf("the gained port arrives as %s", as)
	}
	serve(t, other, "other", 5060)
	if name, _, err := say(peer); name != "other" {
		t.Errorf("%q answers the former owner's peer: %v", name, err)
	}
}
