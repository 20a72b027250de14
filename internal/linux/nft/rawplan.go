package nft

import (
	"errors"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// inventory lists what a RawTable has in the kernel.
type inventory struct {
	exists, isDormant bool
	rules             map[string]int  // their number in each chain
	isBase            map[string]bool // by chain
	sets              map[string]bool // only those with a name
	elements          map[string]int  // their number in each of RawTable.Sets
	objects           map[string]RawObject
}

// takeInventory lists what a table has. A dormant one seems empty, because it has to be replaced.
func (c *Conn) takeInventory(t RawTable) (inventory, error) {
	have := inventory{rules: map[string]int{}, isBase: map[string]bool{}, sets: map[string]bool{}, elements: map[string]int{},
		objects: map[string]RawObject{}}
	tables, err := c.Tables()
	isActive, exists := tables[t.TableID]
	have.exists, have.isDormant = exists, exists && !isActive
	if !isActive {
		return have, err
	}
	each := func(typ uint16, fn func(attrs []byte)) error {
		return c.ask(typ, unix.NLM_F_DUMP, t.Family, func(a []byte) {
			if str(nl.Nested(a, unix.NFTA_TABLE_NAME)) == t.Name { // the kernel lists the chains of all tables
				fn(a)
			}
		}, text(unix.NFTA_TABLE_NAME, t.Name))
	}
	err = errors.Join(
		each(unix.NFT_MSG_GETCHAIN, func(a []byte) {
			have.isBase[str(nl.Nested(a, unix.NFTA_CHAIN_NAME))] = nl.Nested(a, unix.NFTA_CHAIN_HOOK) != nil
		}),
		each(unix.NFT_MSG_GETRULE, func(a []byte) { have.rules[str(nl.Nested(a, unix.NFTA_RULE_CHAIN))]++ }),
		each(unix.NFT_MSG_GETSET, func(a []byte) {
			if u32(nl.Nested(a, unix.NFTA_SET_FLAGS))&unix.NFT_SET_ANONYMOUS == 0 {
				have.sets[str(nl.Nested(a, unix.NFTA_SET_NAME))] = true
			}
		}),
		each(unix.NFT_MSG_GETOBJ, func(a []byte) {
			name := str(nl.Nested(a, unix.NFTA_OBJ_NAME))
			have.objects[name] = RawObject{Name: name, Type: u32(nl.Nested(a, unix.NFTA_OBJ_TYPE))}
		}))
	for _, s := range t.Sets {
		if have.sets[s.Name] {
			err = errors.Join(err, c.EachElement(t.Family, t.Name, s.Name, func([]byte) { have.elements[s.Name]++ }))
		}
	}
	return have, err
}

// declarations returns the changes that create the table and its missing lists, and the names of those.
func (t RawTable) declarations(have inventory) (list []unit, newLists []string) {
	if have.isDormant {
		list = append(list, unit{t.message(unix.NFT_MSG_DELTABLE, 0)})
	}
	if have.isDormant || !have.exists {
		list = append(list, unit{t.message(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE)})
	}
	for _, s := range t.Lists {
		if !have.sets[s.Name] {
			list, newLists = append(list, unit{s.declaration(t.TableID)}), append(newLists, s.Name)
		}
	}
	return list, newLists
}

// additions returns the changes that add what is missing, except for lists and base chains. They refill what is damaged,
// or was never finished.
func (t RawTable) additions(have inventory) (list []unit) {
	for _, o := range t.Objects {
		if _, exists := have.objects[o.Name]; !exists {
			list = append(list, unit{o.message(t.TableID, unix.NFT_MSG_NEWOBJ)})
		}
	}
	var rules []unit
	for _, c := range t.Chains {
		if c.Base == nil && !have.hasWhole(c) {
			list = append(list, t.emptyChain(c))
			for _, r := range c.Rules {
				rules = append(rules, r.messages(t.TableID, c.Name))
			}
		}
	}
	for _, s := range t.Sets {
		if have.sets[s.Name] && have.elements[s.Name] == len(s.Elems) {
			continue
		}
		if have.sets[s.Name] {
			list = append(list, unit{t.flushSet(s.Name)})
		} else {
			list = append(list, unit{s.declaration(t.TableID)})
		}
		for _, m := range elementMessages(t.TableID, s.Name, unix.NFT_MSG_NEWSETELEM, s.Elems) {
			list = append(list, unit{m})
		}
	}
	return append(list, rules...)
}

// switchover returns the changes that connect the new base chains to their hooks, and delete the old ones.
func (t RawTable) switchover(have inventory) (u unit) {
	for _, c := range t.Chains {
		if c.Base != nil && !have.hasWhole(c) {
			u = append(u, t.emptyChain(c)...)
			for _, r := range c.Rules {
				u = append(u, r.messages(t.TableID, c.Name)...)
			}
		}
	}
	for _, name := range t.unusedChains(have) {
		if have.isBase[name] {
			u = append(u, t.flushChain(name), t.message(unix.NFT_MSG_DELCHAIN, 0, text(unix.NFTA_CHAIN_NAME, name)))
		}
	}
	return u
}

// removals returns the changes that delete what is unused after the switchover. Rules refer to sets, objects and chains,
// and verdict maps to chains.
func (t RawTable) removals(have inventory) (list []unit) {
	chains := slices.DeleteFunc(t.unusedChains(have), func(name string) bool { return have.isBase[name] })
	sets, objects := maps.Clone(have.sets), maps.Clone(have.objects)
	for _, s := range slices.Concat(t.Lists, t.Sets) {
		delete(sets, s.Name)
	}
	for _, o := range t.Objects {
		delete(objects, o.Name)
	}
	for _, name := range chains {
		list = append(list, unit{t.flushChain(name)})
	}
	for name := range sets {
		list = append(list, unit{t.message(unix.NFT_MSG_DELSET, 0, text(unix.NFTA_SET_NAME, name))})
	}
	for _, o := range objects {
		list = append(list, unit{o.message(t.TableID, unix.NFT_MSG_DELOBJ)})
	}
	for _, name := range chains {
		list = append(list, unit{t.message(unix.NFT_MSG_DELCHAIN, 0, text(unix.NFTA_CHAIN_NAME, name))})
	}
	return list
}

func (have inventory) hasWhole(c RawChain) bool {
	_, exists := have.isBase[c.Name]
	return exists && have.rules[c.Name] == len(c.Rules)
}

func (t RawTable) unusedChains(have inventory) []string {
	unused := maps.Clone(have.isBase)
	for _, c := range t.Chains {
		delete(unused, c.Name)
	}
	return slices.Sorted(maps.Keys(unused))
}

// emptyChain creates a chain, or flushes it if it exists.
func (t RawTable) emptyChain(c RawChain) unit {
	return unit{addChainMessage(Table{Family: t.Family, Name: t.Name}, Chain{Name: c.Name, Base: c.Base}), t.flushChain(c.Name)}
}

func (id TableID) flushChain(name string) message {
	return id.message(unix.NFT_MSG_DELRULE, 0, text(unix.NFTA_RULE_CHAIN, name))
}

func (id TableID) flushSet(name string) message {
	return id.message(unix.NFT_MSG_DELSETELEM, 0, text(unix.NFTA_SET_ELEM_LIST_SET, name))
}
