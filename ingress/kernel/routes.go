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
)

// wantRoutes returns the routes to the tasks of other nodes, through the fabrics of those nodes, and the routes and
// rules for replies.
func wantRoutes(cfg Config, m ingress.Mesh, out devices) (routes []nl.Route, rules []nl.Rule) {
	if !m.AnswersByMark() {
		return nil, nil
	}
	via := map[uint16]ingress.Peer{}
	for _, p := range m.Peers {
		via[p.Node] = p
	}
	for _, t := range m.Tasks {
		if t.Node == m.Node || t.Twin && !m.Twin {
			continue
		}
		for _, a := range via[t.Node].Addrs {
			r := nl.Route{Dst: netip.PrefixFrom(t.Addr, t.Addr.BitLen()), Via: a, Index: out.bridge}
			if t.Twin {
				r.Via, r.Index = overlay.TunnelPrefix(t.Node, a.Is6()).Addr(), out.twin
			}
			if a.Is6() == t.Addr.Is6() {
				routes = append(routes, r)
			}
		}
	}
	back, rules := returnRoutes(cfg, m, out)
	return append(routes, back...), rules
}

// madeRoutes is the input of the current routes. The kernel has no change counter for routes. Config.Dirty tells if
// they may have changed.
type madeRoutes struct {
	from   ingress.Mesh
	out    devices
	looked time.Time // when the routes were last read; zero: they must be read
}

// fullLook is the interval at which the routes are read even without a sign of a change.
const fullLook = 30 * time.Second

// withoutIPv6 removes the IPv6 addresses, for kernels without IPv6. The IPv4 routes still work.
func withoutIPv6(cfg Config, m ingress.Mesh) (Config, ingress.Mesh) {
	cfg.HostAddrs = slices.DeleteFunc(slices.Clone(cfg.HostAddrs), netip.Addr.Is6)
	m.Peers = slices.Clone(m.Peers)
	for i := range m.Peers {
		m.Peers[i].Addrs = slices.DeleteFunc(slices.Clone(m.Peers[i].Addrs), netip.Addr.Is6)
	}
	return cfg, m
}

// findDevices returns the devices that m needs. If one is missing, it returns the others and an error.
func findDevices(c *nl.Conn, uplink string, m ingress.Mesh) (out devices, missing error) {
	needed := map[string]*int{}
	if m.AnswersByMark() {
		needed[uplink] = &out.uplink
	}
	if m.VNI != 0 {
		needed[overlay.BridgeName(m.VNI)] = &out.bridge
		needed[overlay.VXLANName(m.VNI)] = &out.vxlan
	}
	if m.Twin {
		needed[overlay.BridgeName(overlay.TwinVNI)] = &out.twin
		needed[overlay.VXLANName(overlay.TwinVNI)] = &out.twinVXLAN
	}
	for name, index := range needed {
		l, ok, err := c.Link(name)
		if !ok {
			missing = cmp.Or(err, fmt.Errorf("the fabric has no device %s yet", name))
			continue
		}
		*index = l.Index
		if index == &out.vxlan && l.VXLAN != nil {
			out.port = l.VXLAN.Port
		}
	}
	return out, missing
}

// ensureRoutes updates the fabric's routes and rules to those of m. New objects are added before old ones are
// removed.
func (k *MeshApplier) ensureRoutes(c *nl.Conn, m ingress.Mesh, out devices) (changes int, err error) {
	cfg := k.cfg
	if !c.HasIPv6() {
		cfg, m = withoutIPv6(cfg, m)
	}
	if c.Plan().IsDry() {
		return lookAtRoutes(c, cfg, m, out)
	}
	last := k.routes
	k.routes = madeRoutes{}
	if k.cfg.Dirty() || last.looked.IsZero() || time.Since(last.looked) > fullLook || out != last.out {
		last.looked = time.Now()
		changes, err = lookAtRoutes(c, cfg, m, out)
	} else {
		changes, err = stepRoutes(c, cfg, last.from, m, out)
	}
	if err == nil {
		k.routes = madeRoutes{m, out, last.looked}
	}
	return changes, err
}

// stepRoutes applies the difference between two meshes, without reading the current routes.
func stepRoutes(c *nl.Conn, cfg Config, from, to ingress.Mesh, out devices) (changes int, err error) {
	if from.VNI == to.VNI && from.Node == to.Node && reflect.DeepEqual(from.Peers, to.Peers) {
		from.Tasks, to.Tasks = ordered.Differ(from.Tasks, to.Tasks, func(a, b ingress.Task) int { return a.Addr.Compare(b.Addr) })
	}
	was, wasRules := wantRoutes(cfg, from, out)
	is, rules := wantRoutes(cfg, to, out)
	return changeRoutes(c, was, is, wasRules, rules)
}

// lookAtRoutes reads the current routes and applies the differences.
func lookAtRoutes(c *nl.Conn, cfg Config, m ingress.Mesh, out devices) (changes int, err error) {
	want, rules := wantRoutes(cfg, m, out)
	all, err := c.RoutesOfAllTables()
	if err != nil {
		return 0, err
	}
	var ours []nl.Route // the fabric's default route and its subnets belong to package overlay
	for _, r := range all {
		if r.Table == 0 && r.Dst.IsSingleIP() && r.Via.IsValid() || isBack(r.Table) {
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
	n, err := passLocal(c, m.AnswersByMark())
	return changes + n, err
}

// passLocal routes marked replies before the table of local addresses. So a client may even have an address of the
// fabric itself.
func passLocal(c *nl.Conn, wanted bool) (changes int, err error) {
	marked := uint32(0)
	if wanted {
		marked = uplinkBit | markBit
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
		table int
		dst   netip.Prefix
	}
	newRoutes, oldRoutes := differ(haveRoutes, routes, func(r nl.Route) key { return key{r.Table, r.Dst} })
	newRules, oldRules := differ(haveRules, rules, func(r nl.Rule) nl.Rule { return r })
	for _, step := range []struct {
		n  int
		do func() error
	}{
		{len(newRoutes), func() error { return c.ReplaceRoutes(newRoutes) }},
		{len(newRules), func() error { return each(newRules, c.AddRule) }},
		{len(oldRules), func() error { return each(oldRules, c.DelRule) }},
		{len(oldRoutes), func() error { return c.DelRoutes(oldRoutes) }},
	} {
		if step.n == 0 {
			continue
		}
		if err := step.do(); err != nil {
			return changes, err
		}
		changes += step.n
	}
	return changes, nil
}

func each[T any](list []T, fn func(T) error) error {
	for _, v := range list {
		if err := fn(v); err != nil {
			return err
		}
	}
	return nil
}

// differ returns the missing and the extra items. An extra item is left out if a missing one with the same key
// replaces it.
func differ[T, K comparable](have, want []T, key func(T) K) (missing, extra []T) {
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
