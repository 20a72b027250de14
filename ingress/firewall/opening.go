package firewall

// Opening returns the index at which our accept rule must be inserted in a chain for forwarded packets. The rule
// accepts packets from the link, and packets to the link with a translated destination. needed is false if the chain
// does not drop such packets. The chain must not include the accept rule itself.
//
// The index is as low as possible, but after every rule that drops only some packets. Those rules are exceptions by the
// administrator, and also apply to published ports.
func (c Chain) Opening(link string) (at int, needed bool) {
	shut := len(c.Rules) + 1
	for _, p := range []Packet{{IIF: link}, {OIF: link, Translated: true}} {
		if i, drops := c.where(p); drops {
			shut, needed = min(shut, i), true
		}
	}
	if !needed {
		return 0, false
	}
	for i, r := range c.Rules[:shut] {
		if c.dropsSome(r, 0) {
			at = i + 1
		}
	}
	return at, true
}

// where returns the index of the rule that drops the packet. If the policy drops it, this is the number of rules.
func (c Chain) where(p Packet) (i int, drops bool) {
	for i, r := range c.Rules {
		if may, sure := r.matches(p); may && sure && r.Action == Return {
			break
		}
		switch c.walk(c.Rules[i:i+1], p, false, 0) {
		case accepted:
			return 0, false
		case dropped:
			return i, true
		}
	}
	return len(c.Rules), c.Policy == Drop
}

// dropsSome reports whether a rule may lead to the drop of a new connection.
func (c Chain) dropsSome(r Rule, depth int) bool {
	switch {
	case r.Old:
		return false
	case r.Action == Drop || r.Unreadable:
		return true
	case r.Action == Jump && depth < maxDepth:
		for _, next := range c.Others[r.To] {
			if c.dropsSome(next, depth+1) {
				return true
			}
		}
	}
	return false
}
