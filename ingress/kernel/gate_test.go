package kernel

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// visit is a way in which a client uses a port.
type visit struct {
	kind   visitKind
	client netip.Addr
	port   uint16
}

type visitKind string

const (
	newConnection  visitKind = "new connection"
	openConnection visitKind = "open connection" // from before the last change
	conversation   visitKind = "answered UDP flow"
	stream         visitKind = "unanswered UDP flow" // from one port, through all changes
)

var (
	firewallPorts   = []uint16{80, 5432}
	firewallClients = []string{outsideAddr, "192.0.2.200", outsideAddr6, "2001:db8:1::c8"}
)

// firewalledHost has servers on firewallPorts, and clients.
type firewalledHost struct {
	t             *testing.T
	host, outside *kerneltest.NS

	mu       sync.Mutex
	conns    map[visit]net.Conn
	received map[string]bool // the datagrams of streams
}

func newFirewalledHost(t *testing.T, host, outside, server *kerneltest.NS) *firewalledHost {
	h := &firewalledHost{t: t, host: host, outside: outside, conns: map[visit]net.Conn{}, received: map[string]bool{}}
	if out, err := shell(outside, "ip address add 192.0.2.200/24 dev eth0 && ip address add 2001:db8:1::c8/64 dev eth0 nodad"); err != nil {
		t.Fatal(err, out)
	}
	for _, port := range firewallPorts {
		server.Do(func() error {
			l, err := net.Listen("tcp", fmt.Sprint(":", port))
			if err != nil {
				return err
			}
			datagrams, err := net.ListenPacket("udp", fmt.Sprint(":", port))
			if err != nil {
				return err
			}
			t.Cleanup(func() { l.Close(); datagrams.Close() })
			go echoConnections(l)
			go h.receive(datagrams)
			return nil
		})
	}
	t.Cleanup(func() {
		for _, c := range h.conns {
			c.Close()
		}
	})
	return h
}

func shell(ns *kerneltest.NS, script string) (out string, err error) {
	err = netns.Do(ns.Path, func() error {
		b, err := exec.Command("sh", "-ec", script).CombinedOutput()
		out = string(b)
		return err
	})
	return out, err
}

func echoConnections(l net.Listener) {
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

func (h *firewalledHost) receive(c net.PacketConn) {
	buf := make([]byte, 100)
	for {
		n, from, err := c.ReadFrom(buf)
		if err != nil {
			return
		}
		if text := string(buf[:n]); strings.HasPrefix(text, string(stream)) {
			h.mu.Lock()
			h.received[text] = true
			h.mu.Unlock()
		} else {
			_, _ = c.WriteTo(buf[:n], from)
		}
	}
}

// takenForDropped is the time after which a client takes its packet for dropped. A slow machine only causes another attempt.
const takenForDropped = 60 * time.Millisecond

func (h *firewalledHost) connect(v visit) (c net.Conn, err error) {
	from, to := netip.AddrPortFrom(v.client, 0), netip.MustParseAddr("192.0.2.1")
	if v.client.Is6() {
		to = netip.MustParseAddr("2001:db8:1::1")
	}
	network, d := "tcp", net.Dialer{Timeout: takenForDropped, LocalAddr: net.TCPAddrFromAddrPort(from)}
	if v.kind == conversation || v.kind == stream {
		network, d.LocalAddr = "udp", net.UDPAddrFromAddrPort(from)
	}
	err = netns.Do(h.outside.Path, func() (err error) {
		c, err = d.Dial(network, netip.AddrPortFrom(to, v.port).String())
		return err
	})
	return c, err
}

// try reports whether a visit succeeds. With renew, it begins a new connection or conversation.
func (h *firewalledHost) try(v visit, renew bool) bool {
	h.mu.Lock()
	c := h.conns[v]
	h.mu.Unlock()
	if renew && v.kind != stream || v.kind == newConnection || c == nil {
		if c != nil {
			c.Close()
		}
		var err error
		c, err = h.connect(v)
		if err != nil {
			return false
		}
		h.mu.Lock()
		h.conns[v] = c
		h.mu.Unlock()
	}
	text := fmt.Sprint(v.kind, rand.Uint64())
	_ = c.SetDeadline(time.Now().Add(takenForDropped))
	if _, err := c.Write([]byte(text)); err != nil { // it reports an earlier ICMP error
		_, _ = c.Write([]byte(text))
	}
	var answers string
	for buf := make([]byte, 1000); !strings.Contains(answers, text); {
		n, err := c.Read(buf)
		if err != nil {
			break
		}
		answers += string(buf[:n])
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.received[text] || strings.Contains(answers, text)
}

// twinHosts get the same firewall. One has a program of its own on the ports that the other publishes.
type twinHosts struct {
	t                  *testing.T
	program, published *firewalledHost
	cluster            *cluster
	gate               *firewallkernel.Gate
	history            string
}

func newTwinHosts(t *testing.T) *twinHosts {
	c := newCluster(t, 1)
	c.bothFamilies()
	node := c.nodes[0]
	cfg := node.mesh.cfg
	gate := firewallkernel.NewGate(firewallkernel.Config{HostNS: cfg.HostNS, Link: cfg.HostLink, Clocks: cfg.Clocks}, cfg.FabricAddrs...)
	node.mesh.cfg.PrepareGate = gate.Prepare
	var running sync.WaitGroup
	running.Go(func() { _ = gate.Run(t.Context()) })
	t.Cleanup(func() { running.Wait(); gate.Close() })
	var ports []model.PortSpec
	for _, p := range firewallPorts {
		ports = append(ports, model.PortSpec{Protocol: model.TCP, Published: p, Target: p, Mode: model.PublishIngress}, model.PortSpec{Protocol: model.UDP, Published: p, Target: p, Mode: model.PublishIngress})
	}
	c.service("web", "10.0.1.2", ports...)
	task := c.task("web", "web1", 0, "app", "10.0.1.11")

	host, outside := kerneltest.NewNamespace(t), kerneltest.NewNamespace(t)
	kerneltest.Veth(t, underlayMTU, kerneltest.End{NS: host, Name: "eth0", Addrs: []string{"192.0.2.1/24", "2001:db8:1::1/64"}},
		kerneltest.End{NS: outside, Name: "eth0", Addrs: []string{outsideAddr + "/24", outsideAddr6 + "/64"}})
	return &twinHosts{t: t, cluster: c, gate: gate, program: newFirewalledHost(t, host, outside, host),
		published: newFirewalledHost(t, node.host, c.outside, task)}
}

// run runs an administrator's command on both hosts, where it must have the same result.
func (h *twinHosts) run(command string) {
	h.history += command + "\n"
	want, wantErr := shell(h.program.host, command)
	if got, err := shell(h.published.host, command); fmt.Sprint(err) != fmt.Sprint(wantErr) {
		h.t.Fatalf("the last command ends with %v %s, but without swarmnet with %v %s:\n%s", err, got, wantErr, want, h.history)
	}
	if wantErr != nil && !strings.HasSuffix(command, mayFail) {
		h.t.Fatalf("%v %s:\n%s", wantErr, want, h.history)
	}
}

// pass does what the daemon does after a change.
func (h *twinHosts) pass() {
	if err := h.gate.Ensure(context.Background()); err != nil {
		h.t.Fatalf("%v:\n%s", err, h.history)
	}
	h.cluster.apply()
}

// tryAll returns the visits that succeed on each host.
func (h *twinHosts) tryAll(visits []visit, renew bool) (program, published map[visit]bool) {
	var mu sync.Mutex
	var all sync.WaitGroup
	succeeds := map[*firewalledHost]map[visit]bool{h.program: {}, h.published: {}}
	for host := range succeeds {
		for _, v := range visits {
			all.Go(func() {
				ok := host.try(v, renew)
				mu.Lock()
				defer mu.Unlock()
				succeeds[host][v] = ok
			})
		}
	}
	all.Wait()
	return succeeds[h.program], succeeds[h.published]
}

// awaitAgreement waits until the hosts admit the same visits, and returns those. The published port may be closed if the
// gate names a rule for it that it cannot repeat.
func (h *twinHosts) awaitAgreement(visits []visit, renew bool) (admitted []visit) {
	testwait.NoError(h.t, "the hosts to admit the same clients", func() error {
		h.pass()
		program, published := h.tryAll(visits, renew)
		for _, v := range visits {
			if program[v] != published[v] && (published[v] || !h.isNamedAsClosed(v)) {
				return fmt.Errorf("%s of %s to port %d: the program admits it: %t, the published port: %t\n%s",
					v.kind, v.client, v.port, program[v], published[v], h.history)
			}
		}
		admitted = slices.DeleteFunc(slices.Clone(visits), func(v visit) bool { return !published[v] })
		return nil
	})
	return admitted
}

func (h *twinHosts) isNamedAsClosed(v visit) bool {
	isUDP := v.kind == conversation || v.kind == stream
	return slices.ContainsFunc(h.cluster.nodes[0].mesh.Published(), func(p firewall.Published) bool {
		isVisited := p.Number == v.port && p.To.Addr().Is6() == v.client.Is6() && (p.Protocol == "udp") == isUDP
		return isVisited && slices.ContainsFunc(h.gate.Status().Unrepeated, func(u firewall.Unrepeated) bool { return u.Affects(p, "eth0") })
	})
}

func visitsOf(kinds ...visitKind) (out []visit) {
	for _, kind := range kinds {
		for _, client := range firewallClients {
			for _, port := range firewallPorts {
				out = append(out, visit{kind, netip.MustParseAddr(client), port})
			}
		}
	}
	return out
}

func TestKernelPublishedPortsFollowAChangingFirewall(t *testing.T) {
	testenv.Heavy(t)
	testenv.NeedsPrograms(t, "nft", "ipset", "iptables-nft", "iptables-legacy")
	administrators := map[string]func(*rand.Rand) administrator{
		"nftables":        func(r *rand.Rand) administrator { return nftAdministrator{r} },
		"iptables-nft":    func(r *rand.Rand) administrator { return iptablesAdministrator{r, "nft"} },
		"iptables-legacy": func(r *rand.Rand) administrator { return iptablesAdministrator{r, "legacy"} },
	}
	for _, name := range slices.Sorted(maps.Keys(administrators)) {
		for _, seed := range seeds.Take(t, 2) {
			t.Run(fmt.Sprint(name, "-", seed), func(t *testing.T) {
				t.Parallel()
				h, admin := newTwinHosts(t), administrators[name](rand.New(rand.NewPCG(seed, 0)))
				const changes = 10
				var open []visit
				for i := range changes {
					commands := admin.setUp
					if i > 0 {
						commands = admin.change
					}
					for _, command := range commands() {
						h.run(command)
						if strings.Contains(command, flushAll) { // without our tables, the host resets connections
							open = nil
						}
					}
					// As on a host with swarmnet, conntrack knows the connections before a rule asks for it.
					h.run("nft 'table inet tracking { chain arriving { type filter hook prerouting priority 0; ct state invalid counter; }; }'")
					h.tryAll(visitsOf(stream), false) // the gate is still behind
					h.awaitAgreement(visitsOf(newConnection, stream), false)
					h.awaitAgreement(open, false)
					open = h.awaitAgreement(visitsOf(openConnection, conversation), true)
				}
			})
		}
	}
}
