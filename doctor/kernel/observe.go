// Package kernel observes a host for package doctor: its kernel, firewall, ports and devices, and the connections to
// other nodes. It does not change the host. It tests kernel features in temporary namespaces.
package kernel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// Config has the parameters of the observation.
type Config struct {
	// HostNS is the path of the host's namespace; empty: the caller's own.
	HostNS string
	// NetnsDir is the directory with the daemon's namespaces.
	NetnsDir string
	// VTEP is the data path address, if the node has one. Port is the UDP port of VXLAN.
	VTEP netip.Addr
	Port uint16
	// IPv6 is set if a network has IPv6.
	IPv6 bool
	// Bridges are the subnets of the node's bridge networks.
	Bridges []doctor.Bridge
	// Managers are the HOST:PORT of the managers' API.
	Managers []string
	// Self is this node, and Nodes are the other nodes of the cluster. Ingress is the VNI of the ingress network, or 0
	// if there is none.
	Self    model.Node
	Nodes   []model.Node
	Ingress model.VNI
	// Encryption is zero without encrypted networks. IngressEncrypted is set if the ingress network is one of them.
	Encryption       model.Encryption
	IngressEncrypted bool
	// Published are the TCP ports of the routing mesh.
	Published []uint16
	// PingGossip sends one gossip probe over UDP. It is nil without a running daemon.
	PingGossip func(model.Node) error
	// AwaitPass returns when the agent has ended its present change of the networks. It may be nil.
	AwaitPass func(context.Context)
	// Ask makes another node call Answer for this one. It is nil without a running daemon.
	Ask func(context.Context, model.Node, Request) (Reply, error)
	// Checkup is set if a manager examines many nodes. It compares their probes, and cannot wait long. A published
	// port is then probed only if a rule seems to close it, because the probe shows among the clients of its service.
	Checkup bool
	// Claimed are those of Nodes for whose addresses the LAN is asked, to find a second host with one of them.
	Claimed []model.Node
	ARP     *floating.Budget // for those questions; nil: no limit
	// Measured are those of Nodes to which packet loss is measured. nil means the first few.
	Measured []model.Node
	// Light leaves out the test of the kernel's features. It asks only one node for probes.
	Light bool
}

// Observe returns the facts about the host. Checks that were not possible are in Facts.Skipped. It takes a few seconds,
// or about ten if large packets are lost on the way to a node.
func Observe(ctx context.Context, cfg Config) doctor.Facts {
	f := doctor.Facts{Now: time.Now(), HostLink: overlaykernel.HostLink}
	f.Encryption = doctor.Encryption{Encryption: cfg.Encryption, WireGuard: cfg.Self.Description.WireGuard}
	for _, n := range cfg.Nodes {
		if n.Description.VTEP.IsValid() && !n.Description.CanEncrypt() {
			f.Encryption.Unable = append(f.Encryption.Unable, n.Name())
		}
	}
	o := &observer{cfg: cfg, facts: &f}
	var wg panics.WaitGroup
	wg.Go(func() { f.Managers = reachManagers(ctx, cfg) })
	var noFeatures error
	if !cfg.Light {
		wg.Go(func() { f.Features, noFeatures = Features() })
	}
	o.observe(ctx)
	closes := func(c firewall.Chain) bool { return c.Lost(f.HostLink, f.Underlay.Name) != "" }
	peers := cfg
	if cfg.Checkup && !slices.ContainsFunc(f.Forwarding, closes) {
		peers.Published = nil
	}
	peers.Published = slices.DeleteFunc(slices.Clone(peers.Published), func(port uint16) bool {
		p := firewall.Published{Protocol: "tcp", Number: port, To: netip.AddrPortFrom(fabricAddr(cfg.VTEP.Is6()), port)}
		return f.Firewalls(f.Underlay.Name).Restriction(p) != "" // other nodes need not be among its clients
	})
	f.Nodes, f.Egress = reachNodes(ctx, peers)
	wg.Wait()
	if noFeatures != nil {
		o.skipped("kernel", noFeatures)
	}
	return f
}

// ObserveManagers returns only the facts about connections to the managers.
func ObserveManagers(ctx context.Context, cfg Config) doctor.Facts {
	f := doctor.Facts{Now: time.Now(), Managers: reachManagers(ctx, cfg)}
	if host, err := nl.Open(cfg.HostNS); err == nil { // without the rules, no cause is found
		defer host.Close()
		f.Underlay, _ = (&observer{cfg: cfg}).underlay(host)
		f.Outgoing, _ = firewallkernel.AllChains(ctx, host.NS(), firewallkernel.Output)
	}
	return f
}

type observer struct {
	cfg   Config
	facts *doctor.Facts
}

// skipped records a check that was not possible.
func (o *observer) skipped(check string, err error) {
	cure := ""
	if errors.Is(err, fs.ErrPermission) {
		cure = "run `sudo swarmnet doctor`"
	}
	o.facts.Skipped = append(o.facts.Skipped,
		doctor.Finding{Check: check, Found: "cannot be checked: " + err.Error(), Cure: cure})
}

const forwarding6 = "net/ipv6/conf/all/forwarding"

func (o *observer) observe(ctx context.Context) {
	f := o.facts
	f.Clock = clock()
	host, err := nl.Open(o.cfg.HostNS)
	if err != nil {
		o.skipped("host", err)
		return
	}
	defer host.Close()
	f.Forward, _ = host.GetSysctl("net/ipv4/ip_forward")
	f.ForwardsByLink, _ = nl.SysctlsAre(host.NS(), [][2]string{
		{nl.DefaultForwarding, "1"}, {"net/ipv4/conf/" + overlaykernel.HostLink + "/forwarding", "1"},
	})
	f.Forward6, _ = host.GetSysctl(forwarding6)
	if v, err := host.GetSysctl(nl.IdleTCPKey); err == nil {
		seconds, _ := strconv.Atoi(v) //nolint:errcheck // the kernel's own number
		f.IdleTCP = time.Duration(seconds) * time.Second
	}
	f.Neighbours = neighbours(host)
	f.Conntrack.Host, f.Conntrack.Limit = host.CountFlows()
	f.Conntrack.Wanted = overlaykernel.ConntrackLimit
	f.Conntrack.Dropped = droppedFlows(host)
	f.NeedsIPv6 = o.cfg.IPv6
	link, routed := defaultLink(host)
	f.DefaultLink, f.NoDefaultRoute, f.LinkOfAddr = link, !routed, linksOfAddrs(host)
	f.FabricAddrs = []netip.Addr{fabricAddr(false), fabricAddr(true)}
	f.BridgeNF = bridgeNetfilter(host)
	if c, err := nl.Open(o.cfg.fabric()); err == nil {
		f.HasFabric, f.FabricNF, f.FabricHasIPv6 = true, bridgeNetfilter(c), hasIPv6Network(c)
		// The pass that adds the first IPv6 network turns forwarding on last.
		mayBeUnderWay := f.FabricHasIPv6 && f.Forward6 == "0"
		if mayBeUnderWay && o.cfg.AwaitPass != nil {
			o.cfg.AwaitPass(ctx)
			f.Forward6, _ = host.GetSysctl(forwarding6)
		}
		f.Conntrack.Fabric, _ = c.CountFlows()
		f.Conntrack.Dropped += droppedFlows(c)
		f.Capacity = capacity(host, c)
		c.Close()
	} else {
		f.Capacity = capacity(host, nil)
	}
	if f.Underlay, err = o.underlay(host); err != nil {
		o.skipped("underlay", err)
	}
	f.Arriving, _ = firewallkernel.Chains(host.NS(), firewallkernel.Prerouting)            // without them, a port only seems less protected
	f.Translating, _ = firewallkernel.NATChains(ctx, host.NS(), firewallkernel.Prerouting) // or a redirect is not named
	f.TranslatingOwn, _ = firewallkernel.NATChains(ctx, host.NS(), firewallkernel.Output)
	var errIn, errOut error
	f.Outgoing, errOut = firewallkernel.AllChains(ctx, host.NS(), firewallkernel.Output)
	f.Forwarding, err = firewallkernel.AllChains(ctx, host.NS(), firewallkernel.Forward)
	f.Incoming, errIn = firewallkernel.AllChains(ctx, host.NS(), firewallkernel.Input)
	if slices.ContainsFunc(f.Forwarding, func(c firewall.Chain) bool { return c.Unreadable != nil }) {
		err = nil // the chain has a finding of its own
	}
	if err := cmp.Or(err, errIn, errOut); err != nil {
		o.skipped("firewall", err)
	}
	f.Bridges = o.cfg.Bridges
	if f.SourceRules, err = sourceRules(ctx, host, f.Bridges); err != nil {
		o.skipped("bridge-nat", err)
	}
	f.Shadows = shadowedSubnets(host, f.Bridges)
	if f.Detours, err = fabricDetours(host, f.Bridges); err != nil {
		o.skipped("host-route", err)
	}
	if o.cfg.Port != 0 {
		if f.VXLAN, err = VXLANPort(o.cfg); err != nil {
			o.skipped("vxlan-port", err)
		}
	}
}

func (cfg Config) fabric() string { return filepath.Join(cfg.NetnsDir, overlaykernel.FabricName) }

func fabricAddr(v6 bool) netip.Addr {
	if v6 {
		return overlaykernel.DefaultUplink().Fabric6.Addr()
	}
	return overlaykernel.DefaultUplink().Fabric4.Addr()
}

// hasIPv6Network reports whether one of the fabric's networks has an IPv6 address.
func hasIPv6Network(fabric *nl.Conn) bool {
	for addr, link := range linksOfAddrs(fabric) {
		if addr.Is6() && addr.IsGlobalUnicast() && link != overlaykernel.UplinkName {
			return true
		}
	}
	return false
}

func neighbours(host *nl.Conn) (n doctor.Neighbours) {
	if v, err := host.GetSysctl("net/ipv4/neigh/default/gc_thresh3"); err == nil {
		n.Limit, _ = strconv.Atoi(v) //nolint:errcheck // the kernel's own number
	}
	for _, s := range overlaykernel.LowNeighbourLimits(host.GetSysctl) {
		n.Low = append(n.Low, strings.ReplaceAll(s[0], "/", ".")+"="+s[1])
	}
	return n
}

// droppedFlows returns the packets that a full conntrack table has dropped, or 0 if that cannot be read.
func droppedFlows(c *nl.Conn) uint64 {
	drops, _ := c.FlowDrops()
	return drops.ForLackOfRoom()
}

// bridgeNetfilter returns the enabled settings of br_netfilter. There are none if the module is not loaded.
func bridgeNetfilter(c *nl.Conn) (on []string) {
	for _, name := range []string{"bridge-nf-call-iptables", "bridge-nf-call-ip6tables", "bridge-nf-call-arptables"} {
		if v, err := c.GetSysctl("net/bridge/" + name); err == nil && v == "1" {
			on = append(on, "net.bridge."+name)
		}
	}
	return on
}

// underlay returns the device with the data path address. Without such an address, it returns the device through which
// the host reaches others.
func (o *observer) underlay(host *nl.Conn) (doctor.Device, error) {
	links, err := host.Links()
	if err != nil {
		return doctor.Device{}, err
	}
	vtep := o.cfg.VTEP
	if !vtep.IsValid() {
		if vtep, err = overlaykernel.ChooseVTEP(o.cfg.HostNS, netip.Addr{}); err != nil {
			return doctor.Device{}, nil // no network, so no such device is needed
		}
	}
	for _, l := range links {
		addrs, err := host.Addrs(l.Index)
		if err != nil {
			return doctor.Device{}, err
		}
		for _, p := range addrs {
			if p.Addr() == vtep {
				return doctor.Device{Name: l.Name, Addr: vtep, MTU: l.MTU}, nil
			}
		}
	}
	return doctor.Device{Err: fmt.Sprintf("no interface of this host has the data path address %s", vtep)}, nil
}

// ours reports whether the fabric has a working VXLAN device with the port.
func (cfg Config) ours() bool {
	c, err := nl.Open(cfg.fabric())
	if err != nil {
		return false
	}
	defer c.Close()
	links, err := c.Links()
	if err != nil {
		return false
	}
	for _, l := range links {
		if l.VXLAN != nil && l.Up && l.VXLAN.Port == cfg.Port && strings.HasPrefix(l.Name, "vx-") {
			return true
		}
	}
	return false
}

func (cfg Config) crypt() string { return filepath.Join(cfg.NetnsDir, overlaykernel.CryptName) }
