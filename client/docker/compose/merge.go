package compose

import (
	"cmp"
	"slices"
	"strings"
)

// merger merges by the rules of Docker's stacks, or by those of Compose.
type merger struct{ compose bool }

// merge returns the value of a key after a later file has overridden it. Mappings merge by key, and lists are joined,
// unless the table says otherwise. It may change both arguments.
func (m merger) merge(k key, old, next *node) *node {
	switch {
	case next == nil:
		return old
	case next.replaces && next.kind == null:
		return nil
	case next.kind == mapping:
		if old == nil || old.kind != mapping || next.replaces || k.whole != nil && k.whole(old, next) {
			old = newMapping(next.Place)
		}
		return m.mergeKeys(k, old, next)
	case next.kind != list:
		return next
	}
	for i, item := range next.items { // this drops the values with !reset
		next.items[i] = m.merge(key{keys: k.keys}, nil, item)
	}
	if m.compose {
		return joinUnique(k, old, next)
	}
	if old == nil || old.kind != list || next.replaces || k.whole != nil && k.whole(old, next) {
		return next
	}
	if k.identity != nil {
		again := map[string][]*node{}
		for _, item := range next.items {
			id := cmp.Or(item.text, k.identity(item))
			again[id] = append(again[id], item)
		}
		old.items = slices.DeleteFunc(old.items, func(n *node) bool {
			return slices.ContainsFunc(again[cmp.Or(n.text, k.identity(n))], n.sharesAddress)
		})
	}
	old.items = append(old.items, next.items...)
	return old
}

// joinUnique joins two lists as Compose does: an item takes the place of an earlier one with the same identity.
func joinUnique(k key, old, next *node) *node {
	if k.replaced {
		return next
	}
	if next.replaces {
		old = nil
	}
	out, index := &node{Place: next.Place, kind: list}, map[string]int{}
	for _, item := range slices.Concat(old.all(), next.items) {
		id := item.text
		if item.kind == mapping {
			id = k.unique(item)
		}
		if i, ok := index[id]; ok {
			out.items[i] = item
			continue
		}
		index[id], out.items = len(out.items), append(out.items, item)
	}
	return out
}

func (m merger) mergeKeys(k key, old, next *node) *node {
	if volumes := old.get("volumes"); k.name == "services" && k.shape == object && volumes != nil && !m.compose {
		// Docker sorts the volumes of a service that two files have. Another order would replace its tasks.
		defer func() {
			slices.SortStableFunc(volumes.items, func(a, b *node) int { return cmp.Compare(byTarget(a), byTarget(b)) })
		}()
	}
	for name, v := range next.keys {
		sub, _ := k.find(name)
		if k.shape == named {
			sub = k
			sub.shape = object
			if !m.compose {
				sub.whole = k.wholeItem
			}
		}
		old.keys[name] = m.merge(sub, old.keys[name], v)
		if old.keys[name] == nil {
			delete(old.keys, name)
		}
	}
	return old
}

// These functions say when a later value replaces an earlier one whole.

func always(_, _ *node) bool { return true }

func unlessEmpty(_, next *node) bool { return len(next.items)+len(next.keys) > 0 }

func forOtherDriver(old, next *node) bool {
	was, is := old.get("driver").str(), next.get("driver").str()
	return was != "" && is != "" && was != is
}

// These functions identify an item of a list, so that a later file can replace it.

func byTarget(n *node) string { return n.get("target").str() }

func by(name string) func(*node) string { return func(n *node) string { return n.get(name).str() } }

func byFile(n *node) string {
	return strings.TrimPrefix(strings.TrimPrefix(cmp.Or(byTarget(n), n.get("source").str()), "/run/secrets"), "/")
}

func byMapping(n *node) string { return n.address() + " " + byPublished(n) + " " + byTarget(n) }

func byPublished(n *node) string {
	port := n.get("published").str()
	if port == "" {
		port = "to " + byTarget(n)
	}
	return port + "/" + cmp.Or(n.get("protocol").str(), "tcp")
}

// address returns the host address of a port, or "" if it has all of them.
func (n *node) address() string {
	if a := strings.Trim(n.get("host_ip").str(), "[]"); a != "0.0.0.0" && a != "::" {
		return a
	}
	return ""
}

// sharesAddress is false for ports at two different addresses, which do not replace each other.
func (n *node) sharesAddress(other *node) bool {
	a, b := n.address(), other.address()
	return a == "" || b == "" || a == b
}
