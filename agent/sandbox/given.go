package sandbox

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// A workload that administers its network may change it, for example to route through a VPN. The
// kernel cannot tell such a change from damage, or from a step that is still to be done. So a file beside the
// namespace records what the sandbox has got, and only changes of the desired state are applied.

// given is that record.
type given struct {
	Interfaces map[int]givenInterface // by index
	Routes     []nl.Route
}

type givenInterface struct {
	MAC   model.MAC
	Addrs []netip.Prefix
	MTU   int
}

func (s *Sandboxes) givenFile(name string) string {
	return filepath.Join(s.cfg.NetnsDir, "given-"+name)
}

// readGiven returns the record of a sandbox, or nil. A damaged one counts as empty.
func (s *Sandboxes) readGiven(name string) *given {
	text, err := os.ReadFile(s.givenFile(name))
	if err != nil {
		return nil
	}
	var g given
	if json.Unmarshal(text, &g) != nil {
		return &given{}
	}
	return &g
}

func (s *Sandboxes) forgetGiven(name string) error {
	if err := os.Remove(s.givenFile(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// recordGiven stores what a pass has applied.
func (w *wiring) recordGiven(name string, ifs []connected, routes []nl.Route) error {
	if w.given == nil || w.plan.IsDry() {
		return nil
	}
	g := &given{Interfaces: map[int]givenInterface{}, Routes: routes}
	for _, i := range ifs {
		g.Interfaces[i.index] = givenInterface{i.MAC, i.Addrs, i.MTU}
	}
	if reflect.DeepEqual(g, w.given) {
		return nil
	}
	text, err := json.Marshal(g)
	if err != nil {
		return err
	}
	return atomicfile.Write(w.sandboxes.givenFile(name), text, 0o600, atomicfile.NoSync)
}

// has reports whether the workload has got an interface, with this MAC and these addresses.
func (g *given) has(i Interface, l nl.Link) bool {
	if g == nil {
		return false
	}
	was, ok := g.Interfaces[l.Index]
	return ok && was.MAC == i.MAC && slices.Equal(was.Addrs, i.Addrs)
}

// keepsMTU reports whether the MTU of an interface is the workload's. A lower one than the network's always is.
func (g *given) keepsMTU(i Interface, l nl.Link) bool {
	if g == nil {
		return false
	}
	was := g.Interfaces[l.Index].MTU
	return was == i.MTU || l.MTU != was && l.MTU < i.MTU
}

// overrides reports whether the workload has decided against a missing route. It has if it has removed or replaced
// this one or our earlier one to the destination, has its own, or has set the interface down. have are our routes, and
// all those of the main table.
func (g *given) overrides(r nl.Route, links []nl.Link, have, all []nl.Route) bool {
	if g == nil {
		return false
	}
	same := func(o nl.Route) bool { return o.Dst == r.Dst && o.Table == r.Table && !slices.Contains(have, o) }
	removed := func(o nl.Route) bool {
		return same(o) && slices.ContainsFunc(links, func(l nl.Link) bool { return l.Index == o.Index })
	}
	replaced := func(o nl.Route) bool { return same(o) && o.Metric == r.Metric && o.Dst.Bits() == 0 }
	down := func(l nl.Link) bool {
		_, known := g.Interfaces[l.Index]
		return l.Index == r.Index && known && !l.Up
	}
	return slices.ContainsFunc(g.Routes, removed) || slices.ContainsFunc(all, replaced) ||
		slices.ContainsFunc(links, down)
}
