package kernel

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/overlay"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// desiredRoutes returns the routes to the tasks of other nodes, through the fabrics of those nodes, and the routes and
// rules for replies. A fabric is a node's router namespace. The twin is a second, encrypted ingress network.
func desiredRoutes(cfg Config, m ingress.Mesh, devs replyDevices) (routes []nl.Route, rules []nl.Rule) {
	if !m.AnswersByMark() { // the node has no network, so there is nothing to route to
		return nil, nil
	}
	peerByNode := map[uint16]ingress.Peer{}
	for _, p := range m.Peers {
		peerByNode[p.Node] = p
	}
	for _, t := range m.Tasks {
		if t.Twin && t.Node != m.Node {
			// If the twin goes, so does its route. The packets must not take the task's own network then, in plain text.
			routes = append(routes, nl.Route{Dst: netip.PrefixFrom(t.Addr, t.Addr.BitLen()), Blackhole: true, Metric: blackholeMetric})
		}
		lacksTwin := t.Twin && !m.Twin // the task needs the twin, and this node does not have it
		if t.Node == m.Node || lacksTwin {
			continue
		}
		for _, a := range peerByNode[t.Node].Addrs {
			r := nl.Route{Dst: netip.PrefixFrom(t.Addr, t.Addr.BitLen()), Via: a, Index: devs.bridge}
			if t.Twin {
				r.Via, r.Index = overlay.TunnelPrefix(t.Node, a.Is6()).Addr(), devs.twin
			}
			if a.Is6() == t.Addr.Is6() {
				routes = append(routes, r)
			}
		}
	}
	replyRoutes, rules := returnRoutes(cfg, m, devs)
	return append(routes, replyRoutes...), rules
}

// blackholeMetric is above the default metrics of both families.
const blackholeMetric = 2048

// appliedRoutes is what the kernel's routes were last built from. The kernel has no change counter for routes.
// Config.Dirty tells if they may have changed.
type appliedRoutes struct {
	mesh    ingress.Mesh
	devices replyDevices
	readAt  time.Time // when the routes were last read; zero: they must be read
}

// routeReadInterval is the interval at which the routes are read even without a sign of a change.
const routeReadInterval = 30 * time.Second

// withoutIPv6 removes the IPv6 addresses, for kernels without IPv6. The IPv4 routes still work.
func withoutIPv6(cfg Config, m ingress.Mesh) (Config, ingress.Mesh) {
	cfg.HostAddrs = slices.DeleteFunc(slices.Clone(cfg.HostAddrs), netip.Addr.Is6)
	m.Tasks = slices.DeleteFunc(slices.Clone(m.Tasks), func(t ingress.Task) bool { return t.Addr.Is6() })
	m.Peers = slices.Clone(m.Peers)
	for i := range m.Peers {
		m.Peers[i].Addrs = slices.DeleteFunc(slices.Clone(m.Peers[i].Addrs), netip.Addr.Is6)
	}
	return cfg, m
}

// findDevices returns the devices that m needs. If one is missing, it returns the others and an error.
func findDevices(c *nl.Conn, uplink string, m ingress.Mesh) (devs replyDevices, missing error) {
	need := func(name string, l nl.Link, ok bool, err error) nl.Link {
		if !ok {
			missing = cmp.Or(err, fmt.Errorf("the fabric has no device %s yet", name))
			return nl.Link{}
		}
		return l
	}
	index := func(name string) int {
		l, ok, err := c.Link(name)
		return need(name, l, ok, err).Index
	}
	if m.AnswersByMark() {
		devs.uplink = index(uplink)
	}
	if m.VNI != 0 { // there is an ingress network
		l, ok, err := overlaykernel.FindVXLAN(c, m.VNI, m.Encrypted)
		vxlan := need(overlay.VXLANName(m.VNI), l, ok, err)
		devs.bridge, devs.vxlan = index(overlay.BridgeName(m.VNI)), vxlan.Index
		if vxlan.VXLAN != nil {
			devs.vxlanPort = vxlan.VXLAN.Port
		}
	}
	if m.Twin {
		devs.twin, devs.twinVXLAN = index(overlay.BridgeName(overlay.TwinVNI)), index(overlay.VXLANName(overlay.TwinVNI))
	}
	return devs, missing
}

// ensureRoutes updates the fabric's routes and rules to those of m. New objects are added before old ones are
// removed.
func (k *MeshApplier) ensureRoutes(c *nl.Conn, m ingress.Mesh, devs replyDevices) (changes int, err error) {
	cfg := k.cfg
	if !c.HasIPv6() {
		cfg, m = withoutIPv6(cfg, m)
	}
	if c.Plan().IsDry() {
		return readAndRepairRoutes(c, cfg, m, devs)
	}
	last := k.routes
	k.routes = appliedRoutes{} // after an error, the next pass reads the routes
	mustRead := k.cfg.Dirty() || last.readAt.IsZero() || time.Since(last.readAt) > routeReadInterval ||
		devs != last.devices || c.Plan().IsThorough()
	if mustRead {
		last.readAt = time.Now()
		changes, err = readAndRepairRoutes(c, cfg, m, devs)
	} else {
		changes, err = applyRouteDelta(c, cfg, last.mesh, m, devs)
	}
	if err == nil {
		k.routes = appliedRoutes{m, devs, last.readAt}
	}
	return changes, err
}

// applyRouteDelta applies the difference between two meshes, without reading the current routes.
func applyRouteDelta(c *nl.Conn, cfg Config, from, to ingress.Mesh, devs replyDevices) (changes int, err error) {
	sameNodes := from.VNI == to.VNI && from.Node == to.Node && reflect.DeepEqual(from.Peers, to.Peers)
	if sameNodes { // then only the tasks that differ are compared
		byAddr := func(a, b ingress.Task) int { return a.Addr.Compare(b.Addr) }
		from.Tasks, to.Tasks = ordered.Differ(from.Tasks, to.Tasks, byAddr)
	}
	oldRoutes, oldRules := desiredRoutes(cfg, from, devs)
	routes, rules := desiredRoutes(cfg, to, devs)
	return changeRoutes(c, oldRoutes, routes, oldRules, rules)
}

// readAndRepairRoutes reads the current routes and applies the differences.
func readAndRepairRoutes(c *nl.Conn, cfg Config, m ingress.Mesh, devs replyDevices) (changes int, err error) {
	want, rules := desiredRoutes(cfg, m, devs)
	all, err := c.RoutesOfAllTables()
	if err != nil {
		return 0, err
	}
	var ours []nl.Route // the fabric's default route and its subnets belong to package overlay
	for _, r := range all {
		leadsToTask := r.Table == 0 && r.Dst.IsSingleIP() && (r.Via.IsValid() || r.Blackhole) // table 0 is main
		if leadsToTask || isReplyTable(r.Table) {
			ours = append(ours, r)
		}
	}
	ourRules, err := c.Rules()
	if err != nil {
		return 0, err
	}
	changes, err = changeRoutes(c, ours, want, ourRules, rules)
	if err != nil {
		return changes, err
	}
	n, err := ensureLocalRule(c, m.AnswersByMark())
	return changes + n, err
}

// ensureLocalRule updates the routing rule for the table of local addresses. If skipMarked is set, marked replies skip
// that table. Otherwise a reply to a client that has one of the fabric's own addresses would end in the fabric.
func ensureLocalRule(c *nl.Conn, skipMarked bool) (changes int, err error) {
	marked := uint32(0)
	if skipMarked {
		marked = uplinkBit | entryBit
	}
	for _, v6 := range families {
		if v6 && !c.HasIPv6() {
			continue
		}
		n, err := c.SetLocalRule(v6, marked)
		changes += n
		if err != nil {
			return changes, err
		}
	}
	return changes, nil
}

// changeRoutes adds routes before the rules that use them, and removes rules before their routes.
func changeRoutes(c *nl.Conn, haveRoutes, routes []nl.Route, haveRules, rules []nl.Rule) (changes int, err error) {
	type key struct {
		table, metric int
		dst           netip.Prefix
	}
	newRoutes, oldRoutes := missingAndExtra(haveRoutes, routes, func(r nl.Route) key { return key{r.Table, r.Metric, r.Dst} })
	newRules, oldRules := missingAndExtra(haveRules, rules, func(r nl.Rule) nl.Rule { return r })
	if len(newRoutes) > 0 {
		if err := c.ReplaceRoutes(newRoutes); err != nil {
			return changes, err
		}
		changes += len(newRoutes)
	}
	if err := forEach(newRules, c.AddRule); err != nil {
		return changes, err
	}
	changes += len(newRules)
	if err := forEach(oldRules, c.DelRule); err != nil {
		return changes, err
	}
	changes += len(oldRules)
	if len(oldRoutes) > 0 {
		if err := c.DelRoutes(oldRoutes); err != nil {
			return changes, err
		}
		changes += len(oldRoutes)
	}
	return changes, nil
}

func forEach[T any](list []T, fn func(T) error) error {
	for _, v := range list {
		if err := fn(v); err != nil {
			return err
		}
	}
	return nil
}

// missingAndExtra returns the missing and the extra items. An extra item is left out if a missing one with the same key
// replaces it.
func missingAndExtra[T, K comparable](have, want []T, key func(T) K) (missing, extra []T) {
	old := make(map[T]bool, len(have))
	for _, h := range have {
		old[h] = true
	}
	replaced := map[K]bool{}
	for _, w := range want {
		if old[w] {
			delete(old, w)
			continue
		}
		missing = append(missing, w)
		replaced[key(w)] = true
	}
	for _, h := range have {
		if old[h] && !replaced[key(h)] {
			extra = append(extra, h)
		}
	}
	return missing, extra
}
