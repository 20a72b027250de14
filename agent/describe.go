package agent

import (
	"crypto/ed25519"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent/pathloop"
	"github.com/swarmnet/swarmnet/agent/session"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// describer describes the node to the managers, and again when the host has changed.
type describer struct {
	cfg      *Config
	parts    *parts
	key      ed25519.PrivateKey
	session  *session.Session
	paths    *pathloop.Loop
	assigned func() model.AssignmentSet
	changed  func() // is called when containerd has started or ended

	reportedMTU atomic.Int64 // the MTU last reported to the managers; 0: none yet
	routes      reportedRoutes
	containerd  containerdWatch
	devices     deviceWatch
	links       linkWatch
}

// followHost reports the host's routes, links and devices to the managers if they have changed.
func (n *describer) followHost() {
	n.readRoutes()
	if n.devices.changed() || n.links.changed(n.cfg) || n.routes.isReportDue(time.Now()) {
		n.session.Describe()
	}
}

// describe returns the node's description for the managers.
func (n *describer) describe() model.NodeDescription {
	d := model.NodeDescription{
		Hostname: n.cfg.Hostname, Version: n.cfg.Version, OS: runtime.GOOS, Arch: runtime.GOARCH,
		VTEP: n.cfg.VTEP, GossipAddr: n.cfg.GossipAddr, APIAddr: n.cfg.APIAddr,
		GossipPubKey: n.key.Public().(ed25519.PublicKey),
		Balancer:     n.cfg.Balancing.String(), BalancerWhy: n.cfg.Balancing.Why(), Features: n.cfg.Features,
		FeatureLevel: version.FeatureLevel, Controllers: n.cfg.Workloads.Cgroup.Controllers(),
		DockerStore: n.cfg.DockerStore,
		Containerd:  n.describeContainerd(), OutboundOnly: n.cfg.OutboundOnly, CDIDevices: n.devices.describe(),
	}
	if n.cfg.LocalVTEP != n.cfg.VTEP { // behind NAT
		d.LocalAddr = n.cfg.LocalVTEP
	}
	n.links.describe(n.cfg, &d)
	d.LeastForPorts, d.LeastForVIPs = n.cfg.Balancing.LeastConnections()
	d.Resources.NanoCPUs = uint64(runtime.NumCPU()) * 1e9
	var host unix.Sysinfo_t
	if unix.Sysinfo(&host) == nil {
		total := uint64(host.Totalram) * uint64(host.Unit)
		d.Resources.MemoryBytes = total
		d.DaemonMemory = min(total, cgroup.MemoryLimit())
	}
	if n.parts.tunnelKeys != nil && wireguard.Implementation() != "" {
		d.WireGuard, d.WireGuardPubKey = wireguard.Implementation(), n.parts.tunnelKeys.publicKey()
	}
	if view, err := (floatingkernel.Host{}).Read(); err == nil {
		d.MAC, _ = view.Uses(n.cfg.LocalVTEP) // the MAC of the interface with that address
	}
	n.readRoutes()
	d.Routes = n.routes.takeReport(time.Now())
	var u unix.Utsname
	if unix.Uname(&u) == nil {
		d.Kernel = unix.ByteSliceToString(u.Release[:])
	}
	if mtu, err := n.parts.fabric.UnderlayMTU(); err == nil {
		d.UnderlayMTU = n.nodeMTU(mtu)
		n.reportedMTU.Store(int64(d.UnderlayMTU))
	}
	return d
}

// reportMTU reports the node's MTU to the managers if it has changed.
func (n *describer) reportMTU(deviceMTU int) {
	if reported := n.reportedMTU.Load(); reported != 0 && int(reported) != n.nodeMTU(deviceMTU) {
		n.session.Describe()
	}
}

// nodeMTU returns the node's MTU for the managers: the device's, or the path MTU if that is smaller. Before the first
// measurement, the path MTU is the value that was reported before the restart.
func (n *describer) nodeMTU(deviceMTU int) int {
	pathMTU := n.paths.MTU()
	if pathMTU == 0 {
		set := n.assigned()
		if self := set.Nodes[set.Self].Description; self.VTEP == n.cfg.VTEP {
			pathMTU = self.UnderlayMTU
		}
	}
	if pathMTU > 0 && pathMTU < deviceMTU {
		return pathMTU
	}
	return deviceMTU
}
