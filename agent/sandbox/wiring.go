package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// wiring is a sandbox with connections to its namespace and to the fabric.
type wiring struct {
	sandboxes  *Sandboxes
	plan       *plan.Plan
	fabric, in *nl.Conn              // fabric is nil if it does not exist yet
	bridges    map[model.VNI]nl.Link // cache
	adopted    bool                  // see Spec
	given      *given                // nil unless the workload administers its network
}

func (s *Sandboxes) openAt(ctx context.Context, path string) (*wiring, error) {
	fabric, err := nl.OpenIn(ctx, s.cfg.FabricNS)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	in, err := nl.OpenIn(ctx, path)
	if err != nil {
		if fabric != nil {
			fabric.Close()
		}
		return nil, err
	}
	return &wiring{sandboxes: s, plan: plan.From(ctx), fabric: fabric, in: in, bridges: map[model.VNI]nl.Link{}}, nil
}

func (w *wiring) close() {
	w.in.Close()
	if w.fabric != nil {
		w.fabric.Close()
	}
}

func (w *wiring) ensure(spec Spec) error {
	links, err := w.in.Links()
	if err != nil {
		return err
	}
	w.adopted = spec.Adopted
	if w.adopted {
		spec.Interfaces = withActualNames(spec, links)
	}
	byName := map[string]nl.Link{}
	for _, l := range links {
		byName[l.Name] = l
	}
	if err := w.prepare(byName["lo"], spec.WithoutIPv6); err != nil {
		return err
	}
	// Remove old interfaces first, because a new one may have the same name.
	for _, l := range links {
		wanted := slices.ContainsFunc(spec.Interfaces, func(i Interface) bool { return i.Name == l.Name && !i.Foreign })
		if isOurs(l) && !wanted {
			if err := w.in.DelLink(l.Name); err != nil {
				return err
			}
		}
	}
	// If an interface cannot be created, the others must still work.
	var ours []connected
	var failed error
	for _, i := range spec.Interfaces {
		if i.Moving {
			err := w.openPort(spec.Name, i)
			failed = cmp.Or(failed, err)
			continue
		}
		if i.Foreign {
			if l, there := byName[i.Name]; there && !isOurs(l) {
				theirs, err := w.foreignRoutes(l.Index)
				if err != nil {
					return err
				}
				ours = append(ours, connected{i, l.Index, theirs})
			}
			continue
		}
		c, err := w.ensureInterface(spec.Name, i, byName[i.Name])
		if err != nil && failed == nil {
			failed = fmt.Errorf("interface %s: %w", i.Name, err)
		}
		if err == nil && c != 0 {
			ours = append(ours, connected{i, c, nil})
		}
	}
	routes, err := w.ensureRoutes(ours, failed == nil)
	if err = cmp.Or(failed, err); err != nil {
		return err
	}
	return w.recordGiven(spec.Name, ours, routes)
}

// connected is an interface with its index in the sandbox.
type connected struct {
	Interface
	index int // 0: the interface is missing, and the pass is dry
	// theirs are the routes of a foreign interface that its creator added, except for default routes.
	theirs []nl.Route
}

// conntrack are the only settings that an administered namespace must keep. Virtual addresses need them.
var conntrack = [][2]string{nl.KeepIdleTCP, nl.ForgetResetTCP, nl.LiberalTCP}

// silent are the settings of a sandbox for which the kernel sends no events.
var silent = [][2]string{
	nl.KeepIdleTCP,
	nl.ForgetResetTCP,
	{"net/ipv6/conf/all/accept_dad", "0"},
	{"net/ipv6/conf/default/accept_dad", "0"},
	{"net/ipv6/conf/all/accept_ra", "0"},
	{"net/ipv6/conf/default/accept_ra", "0"},
}

// prepare applies the settings that do not depend on the interfaces. Replies may take another path than the requests
// (rp_filter). Our IPv6 addresses are unique by allocation (accept_dad), and routers are not asked for others
// (accept_ra). IPv6 is enabled even if the host has disabled it (disable_ipv6).
func (w *wiring) prepare(lo nl.Link, withoutIPv6 bool) error {
	settings := slices.Concat(silent, [][2]string{
		nl.LiberalTCP,
		{"net/ipv4/conf/all/rp_filter", "0"},
		{"net/ipv4/conf/default/rp_filter", "0"},
	})
	if !withoutIPv6 {
		settings = append(settings,
			[2]string{"net/ipv6/conf/all/disable_ipv6", "0"}, [2]string{"net/ipv6/conf/default/disable_ipv6", "0"})
	}
	if w.adopted || w.given != nil && w.given.Interfaces != nil {
		settings = conntrack
	}
	err := w.in.Sysctls(settings)
	if err == nil && w.fabric != nil {
		err = w.fabric.EnsureNSID(w.in.NS()) // a sandbox without a port in the fabric has none
	}
	if err != nil || lo.Up {
		return err
	}
	return w.in.SetUp(lo.Index)
}

// bridge returns the fabric's bridge of a network.
func (w *wiring) bridge(vni model.VNI) (nl.Link, error) {
	if l, ok := w.bridges[vni]; ok {
		return l, nil
	}
	name := overlay.BridgeName(vni)
	l, ok, err := w.fabric.Link(name)
	if err != nil {
		return nl.Link{}, err
	}
	if !ok {
		return nl.Link{}, fmt.Errorf("bridge %s is not in the fabric yet", name)
	}
	w.bridges[vni] = l
	return l, nil
}
