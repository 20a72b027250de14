package nft

import (
	"maps"
	"slices"
)

// step is a change of a table. It corresponds to messages for the kernel.
type step struct {
	kind  stepKind
	chain Chain
	set   Set
	// drop and add are elements by key. A key in both has new data, and both changes must be in one transaction.
	drop, add map[string]string
}

type stepKind uint8

const (
	addTable stepKind = iota
	delTable
	addSet
	addChain
	fillChain   // flush the chain, then add its rules
	appendRules // add the rules of the step's chain at the end
	setElems
	delChain
	delSet
)

// Diff returns the steps from the observed table to the desired one, and the number of changes. have is nil if there
// is no table. Objects are added before others refer to them, and before old ones are deleted.
func Diff(have *Table, want Table) (steps []step, changes int) {
	if have != nil && have.Absent {
		have = nil
	}
	if have != nil && (want.Absent || !compatible(*have, want)) {
		steps, have = append(steps, step{kind: delTable}), nil
		changes++
	}
	if want.Absent {
		return steps, changes
	}
	if have == nil {
		steps = append(steps, step{kind: addTable})
		changes++
		have = &Table{Family: want.Family, Name: want.Name}
	}
	oldSets, oldChains := map[string]Set{}, map[string]Chain{}
	for _, s := range have.Sets {
		oldSets[s.Name] = s
	}
	for _, c := range have.Chains {
		oldChains[c.Name] = c
	}
	for _, s := range want.Sets {
		if _, ok := oldSets[s.Name]; !ok {
			steps = append(steps, step{kind: addSet, set: s})
			changes++
		}
	}
	for _, c := range want.Chains {
		if _, ok := oldChains[c.Name]; !ok {
			steps = append(steps, step{kind: addChain, chain: c})
			changes++
		}
	}
	for _, c := range want.Chains {
		old := oldChains[c.Name].Rules
		kept := len(old) <= len(c.Rules) &&
			slices.EqualFunc(old, c.Rules[:len(old)], func(a, b Rule) bool { return a.ID == b.ID })
		switch {
		case kept && len(old) == len(c.Rules):
			continue
		case kept && len(old) > 0:
			c.Rules = c.Rules[len(old):]
			steps = append(steps, step{kind: appendRules, chain: c})
		default:
			steps = append(steps, step{kind: fillChain, chain: c})
		}
		changes++
	}
	var later []step
	for _, verdict := range []bool{false, true} { // data first, because verdicts lead to rules that look it up
		for _, s := range want.Sets {
			if s.Verdict != verdict {
				continue
			}
			now, after := elemSteps(oldSets[s.Name], s)
			for _, st := range slices.Concat(now, after) {
				changes += len(st.add)
				for k := range st.drop {
					if _, both := st.add[k]; !both {
						changes++
					}
				}
			}
			steps, later = append(steps, now...), append(after, later...)
		}
	}
	steps = append(steps, later...)
	for _, c := range want.Chains {
		delete(oldChains, c.Name)
	}
	for _, s := range want.Sets {
		delete(oldSets, s.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(oldChains)) {
		steps = append(steps, step{kind: delChain, chain: oldChains[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(oldSets)) {
		steps = append(steps, step{kind: delSet, set: oldSets[name]})
	}
	changes += len(oldChains) + len(oldSets)
	return steps, changes
}

// chunk is the maximum number of elements in a message, because an attribute is limited to 64 KiB.
const chunk = 500

// elemSteps returns the steps that add and change elements, and those that delete elements, in chunks.
func elemSteps(have, want Set) (now, later []step) {
	cur := step{kind: setElems, set: want, add: map[string]string{}, drop: map[string]string{}}
	for _, k := range slices.Sorted(maps.Keys(want.Elems)) {
		old, ok := have.Elems[k]
		if ok && old == want.Elems[k] {
			continue
		}
		if ok {
			cur.drop[k] = old
		}
		cur.add[k] = want.Elems[k]
		if len(cur.add) == chunk {
			now = append(now, cur)
			cur = step{kind: setElems, set: want, add: map[string]string{}, drop: map[string]string{}}
		}
	}
	if len(cur.add) > 0 {
		now = append(now, cur)
	}
	cur = step{kind: setElems, set: want, drop: map[string]string{}}
	for _, k := range slices.Sorted(maps.Keys(have.Elems)) {
		if _, ok := want.Elems[k]; ok {
			continue
		}
		cur.drop[k] = have.Elems[k]
		if len(cur.drop) == chunk {
			later = append(later, cur)
			cur = step{kind: setElems, set: want, drop: map[string]string{}}
		}
	}
	if len(cur.drop) > 0 {
		later = append(later, cur)
	}
	return now, later
}

// compatible reports whether have can be changed to want in steps. The types of sets and the hooks of chains
// cannot be changed.
func compatible(have, want Table) bool {
	if have.Dormant != want.Dormant {
		return false
	}
	for _, h := range have.Sets {
		for _, w := range want.Sets {
			if h.Name != w.Name {
				continue
			}
			if h.Dynamic != w.Dynamic {
				return false
			}
			if typeOf := w.sources(); h.Key.Len != w.Key.Len || h.Data.Len != w.Data.Len || h.Verdict != w.Verdict || typeOf != "" && typeOf != h.sourced() {
				return false
			}
		}
	}
	bases := make(map[string]*Base, len(have.Chains))
	for _, h := range have.Chains {
		bases[h.Name] = h.Base
	}
	for _, w := range want.Chains {
		if h, had := bases[w.Name]; had && ((h == nil) != (w.Base == nil) || h != nil && *h != *w.Base) {
			return false
		}
	}
	return true
}
