package kernel

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// copies keeps the gate's tables in step with the host's. The kernel's events tell it what to read again.
type copies struct {
	editor *nft.Editor
	stages []stage // none if the gate admits everyone

	rules      copiedRules
	lastRead   reading
	isOutdated bool  // the rules must be read again
	err        error // of their last reading or installation
	installed  map[nft.TableID]installed
	needsPrune bool
	lists      map[setID]*list // by the gate's set
	changed    bool
}

// installed describes a table of the gate in the kernel.
type installed struct {
	version   string // stands for its contents
	isDamaged bool   // another program has changed it
}

// update copies the host's rules if they may have changed. If a table fails, its former copy stays.
func (c *copies) update(ctx context.Context) error {
	c.takeEvents()
	if c.isDue() {
		c.err = c.readRules()
		if c.err == nil {
			c.err = c.installRules(ctx)
		}
	}
	errs := []error{c.err}
	for _, l := range c.lists {
		errs = append(errs, l.failure())
	}
	return errors.Join(errs...)
}

func (c *copies) isDue() bool {
	if c.isOutdated || c.err != nil {
		return true
	}
	if c.rules.changesSilently {
		return c.lastRead.hasRested(pollShare)
	}
	return c.stages != nil && len(legacyInputTables(c.editor.Namespace())) > 0 // its first use causes no event either
}

// takeEvents passes the changes of elements to their lists, and notes all other changes.
func (c *copies) takeEvents() {
	bySource := map[setID][]*list{}
	for _, l := range c.lists {
		if source, ok := l.source.(nftSource); ok {
			bySource[source.id] = append(bySource[source.id], l)
		}
	}
	isComplete, _ := c.editor.Events(func(e nft.Event) {
		id := setID{e.Table, e.Set}
		switch {
		case isGateTable(e.Table):
			c.distrust(e.Table)
			if l := c.lists[id]; l != nil {
				l.invalidate()
			}
		case strings.HasPrefix(e.Table.Name, ourTables):
		default:
			c.isOutdated = c.isOutdated || e.Elements == nil || c.rules.setsInRules[id]
			for _, l := range bySource[id] {
				l.note(e)
			}
		}
	})
	if !isComplete {
		c.isOutdated = true
		for id := range c.installed {
			c.distrust(id)
		}
		for _, l := range c.lists {
			l.invalidate()
		}
	}
}

func (c *copies) distrust(id nft.TableID) {
	c.isOutdated = true
	if t, ok := c.installed[id]; ok {
		c.installed[id] = installed{t.version, true}
	}
}

// readRules reads the host's rules. If they change meanwhile, it reads them again, but not for ever: that change also
// causes another pass.
func (c *copies) readRules() (err error) {
	const attempts = 3
	c.needsPrune = true
	for range attempts {
		c.isOutdated = false
		err = c.readRulesOnce()
		c.takeEvents()
		if !c.isOutdated {
			break
		}
	}
	return err
}

func (c *copies) readRulesOnce() error {
	if c.stages == nil {
		return nil
	}
	began := time.Now()
	conn, err := nft.OpenReader(c.editor.Namespace())
	if err != nil {
		return err
	}
	defer conn.Close()
	tables, err := readInputTables(c.editor.Namespace(), conn)
	if err != nil {
		return err
	}
	c.rules = copyTables(tables, c.stages)
	c.lastRead = reading{began, time.Since(began)}
	return nil
}

// installRules installs each copy alone.
func (c *copies) installRules(ctx context.Context) error {
	var errs []error
	for _, t := range c.rules.tables {
		err := t.err
		if err == nil {
			err = c.install(ctx, t)
		}
		if errors.Is(err, unix.EMLINK) {
			err = errors.New("its chains are nested too deeply")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("cannot copy %s: %w", t.original, err))
		}
	}
	return errors.Join(errs...)
}

// install updates a table, unless it is in place. New rules only apply once the lists that they bring are filled.
func (c *copies) install(ctx context.Context, t tableCopy) error {
	p, now := plan.From(ctx), installed{version: t.version()}
	if c.installed[t.TableID] == now {
		return nil
	}
	if c.installed[t.TableID].version != now.version {
		p.ExpectChanges() // a change of the host's rules is no drift
	}
	if !p.IsDry() && len(t.sources) > 0 {
		if err := c.fillLists(ctx, t); err != nil {
			return err
		}
	}
	changed, err := c.editor.Install(ctx, t.RawTable)
	c.changed = c.changed || changed
	if err != nil {
		delete(c.installed, t.TableID)
		return err
	}
	c.installed[t.TableID] = now
	maps.DeleteFunc(c.lists, func(id setID, _ *list) bool { return id.table == t.TableID && t.sources[id.name] == nil })
	return nil
}

// version stands for the table's contents, as their names do.
func (t tableCopy) version() string {
	var names []string
	for _, c := range t.Chains {
		names = append(names, c.Name)
	}
	return digest(names) // the rules in the chains name all else
}

// fillLists creates and fills the lists that a table lacks. One that an earlier daemon has left is in use, and is updated
// like any other.
func (c *copies) fillLists(ctx context.Context, t tableCopy) error {
	created, err := c.editor.Declare(ctx, t.RawTable)
	if err != nil {
		return err
	}
	_, isKnown := c.installed[t.TableID]
	for _, set := range t.Lists {
		id, source := setID{t.TableID, set.Name}, t.sources[set.Name]
		l, isUsed := c.lists[id]
		if source == nil || isUsed && l.isFilled && !slices.Contains(created, set.Name) {
			continue
		}
		if !isUsed {
			l = newList(id, setFlags(attrs(set.Attrs).number(unix.NFTA_SET_FLAGS)), source)
			c.lists[id] = l
		}
		l.isFilled = !isUsed && !isKnown && !slices.Contains(created, set.Name)
		if !l.isFilled {
			l.invalidate()
			if _, err := l.update(c.editor); err != nil {
				return err
			}
			l.isFilled = true
		}
	}
	return nil
}

// finish installs the table that admits packets, and then removes the copies of tables that need none any more.
func (c *copies) finish(ctx context.Context, admit nft.RawTable) error {
	if len(c.rules.markingStages) > 0 {
		admit = withMarksRestored(admit, c.rules.markingStages)
	}
	if err := c.install(ctx, tableCopy{RawTable: admit}); err != nil {
		return fmt.Errorf("cannot apply the host's firewall to published ports: %w", err)
	}
	if !c.needsPrune {
		return nil
	}
	keep := []nft.TableID{admit.TableID}
	for _, t := range c.rules.tables {
		keep = append(keep, t.TableID)
	}
	for id := range c.installed {
		if !slices.Contains(keep, id) {
			plan.From(ctx).ExpectChanges()
			delete(c.installed, id)
		}
	}
	maps.DeleteFunc(c.lists, func(id setID, _ *list) bool { return !slices.Contains(keep, id.table) })
	changed, err := c.editor.Prune(ctx, firewall.GateTables, keep)
	c.changed, c.needsPrune = c.changed || changed, err != nil
	return err
}

// takeChanged reports whether a table has changed since the last call.
func (c *copies) takeChanged() bool {
	changed := c.changed
	c.changed = false
	return changed
}
