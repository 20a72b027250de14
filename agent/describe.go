package agent

import (
	"crypto/ed25519"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/cgroup"
	fkernel "github.com/swarmnet/swarmnet/internal/floating/kernel"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// describeAtLevel sends the node's description again once the cluster's feature level lets managers store more of it.
func (a *Agent) describeAtLevel(set swarmnet.AssignmentSet) {
	level := min(set.Cluster.FeatureLevel, version.FeatureLevel)
	stored := set.Nodes[set.Self].Description
	if stored.Resources == (swarmnet.Resources{}) { // it was stored at a level that leaves them out
		stored.FeatureLevel = min(stored.FeatureLevel, swarmnet.ConfinementLevel-1)
	}
	least, _ := a.cfg.Balancing.LeastConnections()
	if least && !stored.LeastForPorts || a.hasMAC.Load() && stored.MAC.IsZero() { // the same
		stored.FeatureLevel = min(stored.FeatureLevel, swarmnet.BalancingLevel-1)
	}
	if stored.DaemonMemory == 0 { // the same
		stored.FeatureLevel = min(stored.FeatureLevel, swarmnet.MemoryLevel-1)
	}
	if a.devices.some.Load() && len(stored.CDIDevices) == 0 { // the same
		stored.FeatureLevel = min(stored.FeatureLevel, cdiLevel-1)
	}
	if stored.FeatureLevel < level && a.planning.toldLevel < level {
		a.planning.toldLevel = level
		a.session.Describe()
	}
}

// describe returns the node's description for the managers.
func (a *Agent) describe() swarmnet.NodeDescription {
	d := swarmnet.NodeDescription{
		Hostname: a.cfg.Hostname, Version: a.cfg.Version, OS: runtime.GOOS, Arch: runtime.GOARCH,
		VTEP: a.cfg.VTEP, GossipAddr: a.cfg.GossipAddr, APIAddr: a.cfg.APIAddr,
		GossipPubKey: a.key.Public().(ed25519.PublicKey),
		Balancer:     a.cfg.Balancing.String(), BalancerWhy: a.cfg.Balancing.Why(), Features: a.cfg.Features,
		FeatureLevel: version.FeatureLevel, Controllers: a.cfg.Workloads.Cgroup.Controllers(),
		Containerd: a.describeContainerd(), OutboundOnly: a.cfg.OutboundOnly, CDIDevices: a.devices.describe(),
	}
	if a.cfg.LocalVTEP != a.cfg.VTEP {
		d.LocalAddr = a.cfg.LocalVTEP
	}
	d.LeastForPorts, d.LeastForVIPs = a.cfg.Balancing.LeastConnections()
	d.Resources.NanoCPUs = uint64(runtime.NumCPU()) * 1e9
	var host unix.Sysinfo_t
	if unix.Sysinfo(&host) == nil {
		total := uint64(host.Totalram) * uint64(host.Unit)
		d.Resources.MemoryBytes = total
		d.DaemonMemory = min(total, cgroup.MemoryLimit())
	}
	if a.parts.tunnelKeys != nil && wireguard.Implementation() != "" {
		d.WireGuard, d.WireGuardPubKey = wireguard.Implementation(), a.parts.tunnelKeys.reported()
	}
	if view, err := (fkernel.Host{}).Read(); err == nil {
		d.MAC, _ = view.Uses(a.cfg.LocalVTEP)
		a.hasMAC.Store(!d.MAC.IsZero())
	}
	a.readRoutes()
	d.Routes = a.routes.tell(time.Now())
	var u unix.Utsname
	if unix.Uname(&u) == nil {
		d.Kernel = unix.ByteSliceToString(u.Release[:])
	}
	if mtu, err := a.parts.fabric.UnderlayMTU(); err == nil {
		d.UnderlayMTU = a.ownMTU(mtu)
		a.toldMTU.Store(int64(d.UnderlayMTU))
	}
	return d
}
