package kernel

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/flowcache"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
)

// The fast path is the flow cache: eBPF programs on the devices of the fabric, the node's router namespace. They
// forward the packets of known connections past the fabric's rules and routes.

// EmptyFastPath makes the next packet of each connection pass the fabric's rules and routes. Call it after changing
// them by other means than Reconcile; otherwise the change takes up to a second. It may be called at any time.
func (k *MeshApplier) EmptyFastPath() error { return k.flowCache.Empty() }

// ensureFastPath attaches the flow cache to the fabric, or removes it.
func (k *MeshApplier) ensureFastPath(ctx context.Context, m ingress.Mesh) (changes int, err error) {
	on := k.cfg.FastPath.On()
	if !on && k.flowCache.Detached() {
		return changes, nil
	}
	fabric, err := nl.OpenIn(ctx, k.cfg.FabricNS)
	if err != nil {
		return changes, err
	}
	defer fabric.Close()
	if !on {
		return changes, k.detachFlowCache(fabric)
	}
	if err := k.flowCache.Load(k.cfg.FastPath.busyAfter); err != nil {
		return changes, fmt.Errorf("cannot load the flow cache: %w", err)
	}
	if err := fabric.Sysctls(flowcache.Sysctls); err != nil {
		return changes, err
	}
	return changes, k.flowCache.Attach(fabric, cachedDevices(k.cfg.Uplink, m))
}

func (k *MeshApplier) detachFlowCache(fabric *nl.Conn) error {
	return k.flowCache.Attach(fabric, flowcache.Devices{}) // Attach detaches from all devices that it is not given
}

// cachedDevices returns the devices for the flow cache. The fabric routes between the Edges. The Exits only send
// packets. The devices of encrypted networks are left out, because their rules must see every packet.
func cachedDevices(uplink string, m ingress.Mesh) flowcache.Devices {
	d := flowcache.Devices{Edges: []string{uplink}}
	for _, subnet := range m.Subnets {
		if !subnet.Encrypted {
			d.Edges = append(d.Edges, overlay.BridgeName(subnet.VNI))
		}
	}
	if m.VNI != 0 { // there is an ingress network
		d.Edges = append(d.Edges, overlay.BridgeName(m.VNI))
		names := overlay.VXLANNames(m.VNI)
		d.Exits = names[:] // ReturnByRoute routes replies straight to one of these
	}
	slices.Sort(d.Edges)
	d.Edges = slices.Compact(d.Edges)
	return d
}

// Offloaded returns the number of connections to a port's tasks that are on the fast path of a fabric.
func Offloaded(fabricNS string, p ingress.Port) (int, error) {
	fabric, err := nl.Open(fabricNS)
	if err != nil {
		return 0, err
	}
	defer fabric.Close()
	tasks := map[netip.AddrPort]bool{}
	for _, b := range slices.Concat(p.Backends, p.Draining, p.Lost) {
		tasks[netip.AddrPortFrom(b.Addr, b.Port)] = true
	}
	entries, err := flowcache.Entries(fabric, defaultUplink)
	asTasksSeeThem := map[flowcache.Ends]bool{}
	// Each direction has an entry, with its addresses before and after NAT. Both yield the same key, client to task, so
	// that a connection counts once.
	for _, e := range entries {
		switch {
		case tasks[e.After.To]: // requests
			asTasksSeeThem[e.After] = true
		case tasks[e.Before.From]: // replies
			asTasksSeeThem[flowcache.Ends{From: e.Before.To, To: e.Before.From}] = true
		}
	}
	return len(asTasksSeeThem), err
}
