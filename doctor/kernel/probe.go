package kernel

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
	pathmtukernel "github.com/swarmnet/swarmnet/overlay/pathmtu/kernel"
)

const (
	// retryPause is the time between two attempts of a probe. A node that has just joined opens its ports later.
	retryPause = 100 * time.Millisecond
	// farAway is the round-trip time from which on gossip uses TCP, because answers over UDP come too late.
	farAway = 150 * time.Millisecond
	// mostAsked is the number of nodes that are asked for probes: so many that answer, and so many that do not.
	mostAsked = 3
	// askTimeout limits the time for their replies.
	askTimeout = 8 * time.Second
)

func (cfg Config) wireGuard() firewall.Port {
	return firewall.Port{Number: cfg.Encryption.Port, Protocol: "udp", For: doctor.ForWireGuard}
}

// vxlan returns the port that carries the ingress network.
func (cfg Config) vxlan() firewall.Port {
	if cfg.IngressEncrypted {
		return cfg.wireGuard()
	}
	return firewall.Port{Number: cfg.Port, Protocol: "udp", For: doctor.ForVXLAN}
}

// onlyTunnel reports whether all packets to a node pass the tunnel, also those of gossip.
func (cfg Config) onlyTunnel(n model.Node) bool {
	return cfg.Self.Description.OutboundOnly || n.Description.OutboundOnly
}

// wayTo returns the namespace and the address for probes of a node that advertises addr.
func (cfg Config) wayTo(n model.Node, addr netip.Addr) (ns string, _ netip.Addr) {
	if cfg.onlyTunnel(n) {
		return cfg.crypt(), overlay.TunnelAddr(n.Index)
	}
	return cfg.HostNS, addr
}

// retry calls try until it succeeds, for about reachTimeout, and returns its last error.
func retry(ctx context.Context, try func() error) error {
	for end := time.Now().Add(reachTimeout); ; time.Sleep(retryPause) {
		if err := try(); err == nil || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}

// probePorts sends packets of the real protocols to each port of a node, and to a published port unless that is 0.
func probePorts(ctx context.Context, cfg Config, n model.Node, published uint16) []doctor.Probe {
	var ports []firewall.Port
	var tests []func() error
	add := func(p firewall.Port, test func() error) { ports, tests = append(ports, p), append(tests, test) }
	roundTrip := cfg.Self.Description.RoundTrip + n.Description.RoundTrip
	tcp := func(ns string, to netip.AddrPort, use string) {
		add(firewall.Port{Number: to.Port(), Protocol: "tcp", For: use},
			func() error { return dialFar(ctx, ns, to.String(), roundTrip) })
	}
	if prober, peer, ok := cfg.prober(n); ok {
		add(cfg.vxlan(), func() error { return prober.Echo(ctx, peer) })
		both := cfg.Self.Description.CanEncrypt() && n.Description.CanEncrypt()
		if cfg.Encryption.Port != 0 && both && !cfg.IngressEncrypted {
			tunnel := prober
			tunnel.Crypt = cfg.crypt()
			add(cfg.wireGuard(), func() error { return tunnel.Echo(ctx, peer) })
		}
	}
	d := n.Description
	gossipNS, gossipIP := cfg.wayTo(n, d.GossipAddr.Addr())
	gossip := netip.AddrPortFrom(gossipIP, d.GossipAddr.Port())
	if d.GossipAddr.IsValid() {
		tcp(gossipNS, gossip, doctor.ForGossip)
		if cfg.PingGossip != nil {
			add(firewall.Port{Number: d.GossipAddr.Port(), Protocol: "udp", For: doctor.ForGossip},
				func() error { return cfg.PingGossip(n) })
		}
	}
	if api, err := netip.ParseAddrPort(d.APIAddr); err == nil && slices.Contains(cfg.Managers, d.APIAddr) {
		tcp(cfg.HostNS, api, doctor.ForAPI)
	}
	if published != 0 && !d.OutboundOnly {
		tcp(cfg.HostNS, netip.AddrPortFrom(d.VTEP, published), doctor.ForPublished)
	}
	out := make([]doctor.Probe, len(ports))
	var wg panics.WaitGroup
	for i, p := range ports {
		wg.Go(func() { out[i] = doctor.Probe{Port: p, Err: probeError(retry(ctx, tests[i]))} })
	}
	wg.Wait()
	if cfg.onlyTunnel(n) && slices.Contains(doctor.Failed(out), cfg.wireGuard()) { // no other port is to blame
		return slices.DeleteFunc(out, func(p doctor.Probe) bool { return p.Port.For == doctor.ForGossip })
	}
	overTCP := firewall.Port{Number: d.GossipAddr.Port(), Protocol: "tcp", For: doctor.ForGossip}
	if slices.Contains(doctor.Failed(out), overTCP) {
		return out
	}
	return slices.DeleteFunc(out, func(p doctor.Probe) bool {
		if p.Err == "" || p.Port.For != doctor.ForGossip || p.Port.Protocol != "udp" {
			return false
		}
		if lag.Grace() > 0 || roundTrip > farAway { // an overloaded daemon reads the answers too late
			return true
		}
		began := time.Now()
		return dialTCP(ctx, gossipNS, gossip.String()) == nil && time.Since(began) > farAway
	})
}

// probeError returns a few words for the error of a probe, or "" if there is none.
func probeError(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, pathmtu.ErrSilent), os.IsTimeout(err):
		return "no answer"
	case errors.Is(err, unix.ECONNREFUSED):
		return doctor.Refused
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.EADDRNOTAVAIL):
		return "the sender has not set up its networks"
	}
	return unwrapped(err)
}

// egress sends packets from the fabric to a node that the host reaches. The host forwards and masquerades them like
// those of a sandbox. A ping is enough, because an administrator may close the cluster's ports to sandboxes.
func egress(ctx context.Context, cfg Config, n model.Node) doctor.Attempt {
	to := n.Description.GossipAddr
	if !to.IsValid() || to.Addr().Is6() && !cfg.IPv6 || !cfg.ours() || cfg.onlyTunnel(n) {
		return doctor.Attempt{}
	}
	err := dialTCP(ctx, cfg.fabric(), to.String())
	if err != nil && pathmtukernel.Ping(ctx, cfg.fabric(), to.Addr()) == nil {
		err = nil
	}
	if err != nil && expired(ctx) {
		return doctor.Attempt{}
	}
	return doctor.Attempt{Node: n.Name(), Err: probeError(err)}
}

// Request asks another node for probes.
type Request struct {
	Published uint16          // a published TCP port that answers on the asking host; 0: none
	Silent    []firewall.Port // ports of the other node without an answer
}

// Reply has the results of another node's probes, and its rules that may close the silent ports.
type Reply struct {
	Probes []doctor.Probe
	Blocks []firewall.Block
}

// askNodes asks some nodes for probes, and adds their replies to paths, which has the order of cfg.Nodes.
func askNodes(ctx context.Context, cfg Config, paths []doctor.Path) {
	if cfg.Ask == nil || len(paths) == 0 {
		return
	}
	published := answeringPort(ctx, cfg)
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	most := mostAsked
	if cfg.Light {
		most = 1
	}
	asked := map[bool]int{} // by whether all ports answer
	var wg panics.WaitGroup
	for i, n := range cfg.Nodes {
		p, silent := &paths[i], doctor.Failed(paths[i].Out)
		if n.Status.State != model.NodeReady || asked[silent == nil] == most || cfg.Checkup && p.Err != "" {
			continue
		}
		asked[silent == nil]++
		wg.Go(func() {
			r, err := cfg.Ask(ctx, n, Request{Published: published, Silent: silent})
			if err != nil {
				p.InErr = err.Error()
				return
			}
			p.In, p.Blocks = r.Probes, r.Blocks
			if silent != nil {
				p.Err = "" // it is up, whatever became of the ping
			}
		})
	}
	wg.Wait()
}

// answeringPort returns a published port that accepts a connection from the host itself, or 0.
func answeringPort(ctx context.Context, cfg Config) uint16 {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	for _, port := range cfg.Published {
		if dialTCP(ctx, cfg.HostNS, netip.AddrPortFrom(cfg.VTEP, port).String()) == nil {
			return port
		}
	}
	return 0
}

// Answer probes the ports of a node that has asked for that.
func Answer(ctx context.Context, cfg Config, to model.Node, req Request) (Reply, error) {
	if !slices.Contains(cfg.Published, req.Published) {
		req.Published = 0
	}
	r := Reply{Probes: probePorts(ctx, cfg, to, req.Published)}
	if len(req.Silent) == 0 {
		return r, nil
	}
	host, err := nl.Open(cfg.HostNS)
	if err != nil {
		return r, err
	}
	defer host.Close()
	var f doctor.Facts
	if f.Underlay, err = (&observer{cfg: cfg}).underlay(host); err != nil {
		return r, err
	}
	f.Incoming, _ = firewallkernel.AllChains(ctx, host.NS(), firewallkernel.Input) // the probes count even if no cause is found
	r.Blocks = f.BlocksIn(req.Silent)
	return r, nil
}
