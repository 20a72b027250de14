package kernel

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// restriction is the egress policy of one sandbox. The zero value restricts nothing.
type restriction struct {
	AllowTo []string
	Ports   []port
}

// port is an interface of a sandbox.
type port struct {
	VNI model.VNI
	MAC model.MAC
	// Apart is set if the sandbox must not exchange frames with the other members of the network.
	Apart bool
}

func restrictionOf(s overlay.Sandbox) (r restriction, err error) {
	if len(s.AllowTo) == 0 {
		return r, nil
	}
	r.AllowTo = s.AllowTo
	for _, i := range s.Interfaces {
		switch bypassesFabric := i.Parent != "" || i.Wish != nil; {
		case !bypassesFabric:
			r.Ports = append(r.Ports, port{VNI: i.VNI, MAC: i.MAC, Apart: i.OnlyReplies && !i.Isolated})
		case !s.OnlyReplies(): // otherwise its network is internal, and has no gateway to restrict
			return r, fmt.Errorf("--allow-to cannot restrict interface %s, whose packets bypass the fabric", i.Name)
		}
	}
	return r, nil
}

// Guard keeps the tables that all restricted sandboxes of a node share. A restriction lasts as long as its sandbox,
// which may be longer than the task's assignment and the daemon. So each has a file. Several goroutines may use a
// Guard, for different sandboxes.
type Guard struct {
	// Changed, if set before the first use, is called when the tables may have changed.
	Changed func() error

	fabric, dir string
	clocks      *nft.Clocks

	mu      sync.Mutex
	all     map[string]restriction // by sandbox
	applied bool                   // the tables were those of all at the time of memo
	memo    nft.Memo
}

const fileSuffix = ".egress"

// NewGuard returns the guard of the fabric at a path. It continues with the restrictions in dir.
func NewGuard(fabric, dir string, clocks *nft.Clocks) *Guard {
	g := &Guard{fabric: fabric, dir: dir, clocks: clocks, all: map[string]restriction{}}
	files, _ := os.ReadDir(dir) // Restrict writes the files again that cannot be read
	for _, f := range files {
		if name, ok := strings.CutSuffix(f.Name(), fileSuffix); ok {
			var r restriction
			if data, err := os.ReadFile(g.file(name)); err == nil && json.Unmarshal(data, &r) == nil {
				g.all[name] = r
			}
		}
	}
	return g
}

func (g *Guard) file(sandbox string) string { return filepath.Join(g.dir, sandbox+fileSuffix) }

// Sandboxes returns the names of the restricted sandboxes.
func (g *Guard) Sandboxes() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.all))
}

// AllowTo returns the list that has been applied to a sandbox, or nil.
func (g *Guard) AllowTo(sandbox string) []string { return g.of(sandbox).AllowTo }

func (g *Guard) of(sandbox string) restriction {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.all[sandbox]
}

// Restrict applies the policy of a sandbox, before it gets its interfaces. Former ones stay restricted until Wired.
func (g *Guard) Restrict(ctx context.Context, s overlay.Sandbox) error {
	r, err := restrictionOf(s)
	if err != nil {
		return err
	}
	for _, old := range g.of(s.Name).Ports {
		same := func(p port) bool { return p.VNI == old.VNI && p.MAC == old.MAC }
		if r.AllowTo != nil && !slices.ContainsFunc(r.Ports, same) {
			r.Ports = append(r.Ports, old)
		}
	}
	return g.set(ctx, s.Name, r)
}

// Wired follows Restrict when the sandbox has only the interfaces of s.
func (g *Guard) Wired(ctx context.Context, s overlay.Sandbox) error {
	r, err := restrictionOf(s)
	if err != nil || plan.From(ctx).IsDry() {
		return err
	}
	return g.set(ctx, s.Name, r)
}

// Release ends the restriction of a sandbox whose interfaces have been deleted.
func (g *Guard) Release(ctx context.Context, sandbox string) error {
	return g.set(ctx, sandbox, restriction{})
}

// Check restores the tables if another program has changed them.
func (g *Guard) Check(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.applied && len(g.all) == 0 || !netns.Exists(g.fabric) { // sandboxes join a new fabric through Restrict
		return nil
	}
	return g.apply(ctx, g.all, false)
}

func (g *Guard) set(ctx context.Context, sandbox string, r restriction) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	dry, free := plan.From(ctx).IsDry(), r.AllowTo == nil
	if reflect.DeepEqual(g.all[sandbox], r) {
		if dry || free { // Check reports the differences
			return nil
		}
		return g.apply(ctx, g.all, false) // the fabric may be a new one
	}
	next := maps.Clone(g.all)
	next[sandbox] = r
	if free {
		delete(next, sandbox)
	}
	err := g.apply(ctx, next, true)
	if dry {
		return err
	}
	if err == nil || free && !netns.Exists(g.fabric) {
		err = g.save(sandbox, r)
	}
	if err != nil {
		g.applied = false
		return err
	}
	g.all = next
	return nil
}

func (g *Guard) save(sandbox string, r restriction) error {
	if r.AllowTo == nil {
		return os.RemoveAll(g.file(sandbox))
	}
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(g.file(sandbox), data, 0o600, atomicfile.NoSync)
}

// apply updates the tables. changed is set if all differs from g.all.
func (g *Guard) apply(ctx context.Context, all map[string]restriction, changed bool) error {
	err := nft.WithKept(g.fabric, g.clocks, func(c *nft.Conn) error {
		if g.applied && !changed {
			if _, untouched, err := c.Change(ctx, &g.memo, nil, nil); untouched || err != nil {
				return err
			}
		}
		var list []restriction
		for _, name := range slices.Sorted(maps.Keys(all)) {
			list = append(list, all[name])
		}
		err := ensure(ctx, c, &g.memo, routedTable(list), apartTable(list))
		if g.Changed != nil && !plan.From(ctx).IsDry() {
			err = errors.Join(err, g.Changed())
		}
		return err
	})
	if !plan.From(ctx).IsDry() {
		g.applied = err == nil
	}
	if err != nil {
		return fmt.Errorf("egress policy: %w", err)
	}
	return nil
}

// ensure is like Conn.Ensure, but removes the tables that have no chains.
func ensure(ctx context.Context, c *nft.Conn, memo *nft.Memo, tables ...nft.Table) error {
	var wanted []nft.Table
	for _, t := range tables {
		if len(t.Chains) > 0 {
			wanted = append(wanted, t)
		} else if err := remove(plan.From(ctx), c, t); err != nil {
			return err
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	_, err := c.Ensure(ctx, memo, wanted...)
	return err
}

func remove(p *plan.Plan, c *nft.Conn, t nft.Table) error {
	if have, err := c.Observe(t.Family, t.Name); err != nil || have == nil {
		return err
	}
	p.Remove("table %s %s", t.Family, t.Name)
	if p.IsDry() {
		return nil
	}
	return c.Remove(t.Family, t.Name)
}
