package kernel

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/overlay"
)

// fastSysctls are settings of a fabric whose conntrack misses most packets of some connections
// (Documentation/networking/nf_conntrack-sysctl.rst).
var fastSysctls = [][2]string{
	// An idle connection returns to conntrack after so many seconds.
	{"net/netfilter/nf_flowtable_tcp_timeout", "5"},
	// After 2 GiB, the sequence number of a reset seems to lie in the past.
	{"net/netfilter/nf_conntrack_tcp_ignore_invalid_rst", "1"},
}

// fastCache has the state of a table of the fast path.
type fastCache struct {
	tableCache[fastHop]
	absent bool
}

// ensureFastPath updates the tables of the fast path. A hop that no connection can take has none, because each packet
// on its devices would pay for a lookup.
func (k *MeshApplier) ensureFastPath(ctx context.Context, m ingress.Mesh) (changes int, err error) {
	task, entry, err := k.fastHops(ctx, m)
	if err != nil || task == nil && entry == nil && k.fastTask.absent && k.fastEntry.absent {
		return 0, err
	}
	err = nft.WithKept(k.cfg.FabricNS, k.cfg.Clocks, func(c *nft.Conn) error {
		a, errA := k.fastTask.update(ctx, c, fastTaskTable, task, fastHop.taskTable)
		b, errB := k.fastEntry.update(ctx, c, fastEntryTable, entry, fastHop.entryTable)
		changes = a + b
		return errors.Join(errA, errB)
	})
	return changes, err
}

// fastHops returns the inputs of the tables, or nil for one that is not wanted. It also applies their sysctls.
func (k *MeshApplier) fastHops(ctx context.Context, m ingress.Mesh) (task, entry *fastHop, err error) {
	fast := k.cfg.FastPath
	if !fast.On() || len(m.Tasks) == 0 {
		return nil, nil, nil
	}
	c, err := nl.OpenIn(ctx, k.cfg.FabricNS)
	if err != nil {
		return nil, nil, err
	}
	defer c.Close()
	local := networksOfLocalTasks(m)
	// ReturnByMAC needs the mark of each reply.
	if len(local) > 0 && len(m.Peers) > 0 && k.cfg.ReturnPath.among(m) == ReturnByRoute {
		task, err = fastHop{back: overlay.VXLANName(m.VNI), oneIn: fast.oneIn, peers: m.Peers}.on(c, m, local)
	}
	if fast.entry && err == nil {
		entry, err = fastHop{back: k.cfg.Uplink, oneIn: fast.oneIn}.on(c, m, append(local, m.VNI))
	}
	if err != nil || task == nil && entry == nil {
		return nil, nil, err
	}
	return task, entry, c.Sysctls(fastSysctls)
}

// networksOfLocalTasks leaves out encrypted networks, whose rules must see every packet.
func networksOfLocalTasks(m ingress.Mesh) (out []swarmnet.VNI) {
	local := map[netip.Addr]bool{}
	for _, t := range m.Tasks {
		if t.Node == m.Node && !t.Twin {
			local[t.Addr] = true
		}
	}
	for _, d := range m.Direct {
		if local[d.Addr] {
			out = append(out, d.VNI)
		}
	}
	return out
}

// on returns the hop with a flowtable for the bridges that exist, or nil if there can be none. A flow keeps the indices
// and MTUs of its devices, so the flowtable's name changes with them.
func (h fastHop) on(c *nl.Conn, m ingress.Mesh, networks []swarmnet.VNI) (*fastHop, error) {
	mtus, digest := map[string]int{h.back: m.MTUs[m.VNI]}, fnv.New32a()
	for _, vni := range networks {
		if mtu, exists := m.MTUs[vni]; exists {
			mtus[overlay.BridgeName(vni)] = mtu
		}
	}
	for _, name := range slices.Sorted(maps.Keys(mtus)) {
		l, exists, err := c.Link(name)
		if err != nil {
			return nil, err
		}
		if !exists {
			continue
		}
		if name == h.back {
			h.backIndex = l.Index
		}
		h.flowtable.Devices = append(h.flowtable.Devices, name)
		fmt.Fprintln(digest, l.Index, mtus[name])
	}
	if hooksSandboxPorts() {
		h.flowtable.Devices = append(h.flowtable.Devices, sandboxPorts)
		slices.Sort(h.flowtable.Devices)
	}
	if h.backIndex == 0 || len(h.flowtable.Devices) > nft.MaxDevices {
		return nil, nil
	}
	h.flowtable.Name = fmt.Sprintf("flows_%08x", digest.Sum32())
	return &h, nil
}

// update applies the table of a hop, or removes it if h is nil.
func (f *fastCache) update(ctx context.Context, c *nft.Conn, name string, h *fastHop, build func(fastHop) nft.Table) (
	changes int, err error,
) {
	if h != nil {
		f.absent = false
		return f.ensure(ctx, c, *h, restrictNothing, func(h fastHop) []nft.Table { return []nft.Table{build(h)} })
	}
	have, err := c.Observe(nft.INet, name)
	*f = fastCache{absent: have == nil && err == nil}
	if have == nil {
		return 0, err
	}
	p := plan.From(ctx)
	p.Remove("table %s %s", nft.INet, name)
	if p.IsDry() {
		return 1, nil
	}
	return 1, c.Remove(nft.INet, name)
}

// Offloaded returns the number of connections to a port's tasks that are on the fast path of a fabric.
func Offloaded(fabricNS string, p ingress.Port) (int, error) {
	c, err := nl.Open(fabricNS)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	tasks := map[netip.AddrPort]bool{}
	for _, b := range slices.Concat(p.Backends, p.Draining, p.Lost) {
		tasks[netip.AddrPortFrom(b.Addr, b.Port)] = true
	}
	flows, err := c.EstablishedFlows(func(f nl.Flow) bool { return f.Offloaded && tasks[f.ReplySrc] })
	return len(flows), err
}
