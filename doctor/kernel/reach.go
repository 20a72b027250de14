package kernel

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
	pathmtukernel "github.com/swarmnet/swarmnet/overlay/pathmtu/kernel"
)

const (
	reachTimeout = 2 * time.Second
	// parallel limits how many connections are tested at the same time.
	parallel = 64
)

// reachManagers opens a connection to each manager's API.
func reachManagers(ctx context.Context, cfg Config) []doctor.Path {
	return eachPath(cfg.Managers, func(addr string) doctor.Path {
		p := doctor.Path{Addr: addr}
		if err := dialFar(ctx, cfg.HostNS, addr, cfg.Self.Description.RoundTrip); err != nil {
			to, _ := netip.ParseAddrPort(addr)
			p.Err, p.Detours = reason(err), detours(cfg, to.Addr())
		}
		return p
	})
}

// reachNodes probes all other nodes, asks some of them to probe this one, and tests the host's forwarding.
func reachNodes(ctx context.Context, cfg Config) ([]doctor.Path, doctor.Attempt) {
	var wg panics.WaitGroup
	var macs map[netip.Addr][]model.MAC
	if len(cfg.Claimed) > 0 {
		wg.Go(func() { macs = claimants(ctx, cfg) })
	}
	if cfg.Measured == nil {
		cfg.Measured = cfg.Nodes[:min(len(cfg.Nodes), mostAsked)]
	}
	var once sync.Once
	var forwarded doctor.Attempt
	paths := eachPath(cfg.Nodes, func(n model.Node) doctor.Path {
		p := reachNode(ctx, cfg, n)
		if expired(ctx) {
			return doctor.Path{Node: n.ID, Name: p.Name, Addr: p.Addr, Remark: "there was no time to probe it"}
		}
		if len(p.Out) > 0 && len(doctor.Failed(p.Out)) == 0 {
			once.Do(func() { wg.Go(func() { forwarded = egress(ctx, cfg, n) }) })
		}
		if doctor.Failed(p.Out) != nil && !n.Description.OutboundOnly {
			p.Detours = detours(cfg, n.Description.VTEP.Unmap())
		}
		if slices.Contains(p.Out, doctor.Probe{Port: cfg.vxlan()}) {
			if slices.ContainsFunc(cfg.Measured, func(m model.Node) bool { return m.ID == n.ID }) {
				prober, peer, _ := cfg.prober(n)
				p.Lost, _ = prober.Loss(ctx, peer) // an unfinished measurement says nothing
			}
			p.Route, p.Arrives = largest(ctx, cfg, n)
			p.ReportedMTU = n.Description.UnderlayMTU
		}
		return p
	})
	askNodes(ctx, cfg, paths)
	wg.Wait()
	for i, n := range cfg.Nodes {
		paths[i].MACs = macs[n.Description.VTEP.Unmap()]
	}
	return paths, forwarded
}

// expired reports whether the time is over, so that a failed probe proves nothing. A socket may notice it before ctx.
func expired(ctx context.Context) bool {
	end, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(end)
}

// prober returns the sender of VXLAN packets to a node. ok is false if the two share no ingress network.
func (cfg Config) prober(n model.Node) (p pathmtukernel.Prober, peer pathmtu.Peer, ok bool) {
	self, ok := pathmtu.PeerOf(cfg.Self)
	peer, has := pathmtu.PeerOf(n)
	p = pathmtukernel.Prober{HostNS: cfg.HostNS, Fabric: cfg.fabric(), Self: self, Port: cfg.Port, VNI: cfg.Ingress}
	if cfg.IngressEncrypted {
		p.Crypt = cfg.crypt()
		p.TunnelPort = cfg.Encryption.Port
	}
	return p, peer, ok && has && cfg.Ingress != 0 && self.VTEP.Is4() == peer.VTEP.Is4()
}

// largest returns the MTU of the route to a node and the size of the largest packet that arrives there. Both are 0 if
// they are unknown.
func largest(ctx context.Context, cfg Config, n model.Node) (route, arrives int) {
	if n.Description.OutboundOnly { // only that node can tell whether its router reports a narrow line
		return 0, 0
	}
	prober, peer, _ := cfg.prober(n)
	known := 0
	if cfg.Checkup { // a search takes too long, so it confirms the size that the nodes have measured
		known = min(cfg.Self.Description.UnderlayMTU, n.Description.UnderlayMTU)
	}
	route, arrives, err := prober.Search(ctx, peer, known)
	if err != nil {
		return 0, 0
	}
	return route, arrives
}

func eachPath[T any](list []T, reach func(T) doctor.Path) []doctor.Path {
	out := make([]doctor.Path, len(list))
	var wg panics.WaitGroup
	places := make(chan struct{}, parallel)
	for i, x := range list {
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			out[i] = reach(x)
		})
	}
	wg.Wait()
	return out
}

// reachNode probes the ports of a node. If none answers, a ping tells a firewall from a host that is down. If no socket
// uses the VXLAN port, the host refuses packets (RFC 1122 section 3.2.2.1).
func reachNode(ctx context.Context, cfg Config, n model.Node) doctor.Path {
	vtep := n.Description.VTEP
	p := doctor.Path{Node: n.ID, Name: n.Name(), Addr: netip.AddrPortFrom(vtep, cfg.Port).String()}
	if !vtep.IsValid() {
		p.Addr, p.Remark = "no data path address", "it has not reported its VXLAN address yet"
		return p
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pinged := make(chan error, 1)
	ns, addr := cfg.wayTo(n, vtep)
	go func() {
		pinged <- panics.Contain(nil, "a ping", func() error { return pathmtukernel.Ping(ctx, ns, addr) })
	}()
	p.Out = probePorts(ctx, cfg, n, 0)
	if !slices.ContainsFunc(p.Out, func(x doctor.Probe) bool { return x.Port == cfg.vxlan() }) {
		p.Remark = "its data path cannot be probed, because this needs the ingress network with IPv4 on both nodes"
	}
	switch {
	case len(doctor.Failed(p.Out)) < len(p.Out):
	case len(n.Ingress) > 0 && !cfg.Checkup && !n.Description.OutboundOnly &&
		keepsRefusing(ctx, cfg.HostNS, netip.AddrPortFrom(vtep, cfg.vxlan().Number)):
		p.Err = "the host is up, but nothing listens on the VXLAN port: is its daemon running?"
	default:
		if err := <-pinged; err != nil {
			p.Err = reason(err)
		}
	}
	return p
}

func dialTCP(ctx context.Context, ns, addr string) error { return dialFar(ctx, ns, addr, 0) }

// dialFar is dialTCP over lines with a round trip.
func dialFar(ctx context.Context, ns, addr string, roundTrip time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout+roundTrip)
	defer cancel()
	return netns.Do(ns, func() error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// keepsRefusing reports whether a port is refused three times in two seconds. A node that has just joined or booted
// creates its data path faster. More frequent tests would not help, because hosts limit the rate of refusals (Linux:
// one a second, net.ipv4.icmp_ratelimit).
func keepsRefusing(ctx context.Context, ns string, to netip.AddrPort) bool {
	for again := range 3 {
		if again > 0 {
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return true
			}
		}
		if !portRefuses(ns, to) {
			return false
		}
	}
	return true
}

// portRefuses sends a datagram that is no valid VXLAN packet, and waits a moment for the refusal.
func portRefuses(ns string, to netip.AddrPort) bool {
	err := netns.Do(ns, func() error {
		c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
		if err != nil {
			return err
		}
		defer c.Close()
		if err := c.SetDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
			return err
		}
		if _, err := c.Write([]byte{0}); err != nil { // dropped, because it is shorter than a VXLAN header
			return err
		}
		_, err = c.Read(make([]byte, 1))
		return err
	})
	return errors.Is(err, unix.ECONNREFUSED)
}

// reason returns a short explanation of a connection error.
func reason(err error) string {
	var timeout net.Error
	switch {
	case errors.Is(err, unix.ECONNREFUSED):
		return "connection refused: the host is up, but nothing listens: is its daemon running?"
	case errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.ENETUNREACH):
		return "unreachable: " + unwrapped(err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "no answer within " + reachTimeout.String() + ": the host is down or disconnected, " +
			"or a firewall drops the packets"
	}
	return unwrapped(err)
}

func unwrapped(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err.Error()
	}
	return err.Error()
}
