package nft

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// RawTable is a table whose rules and sets are netlink attributes, as the kernel lists them. So it can hold copies of
// any other table's objects. It is never changed in place: see Conn.Swap.
type RawTable struct {
	Family Family
	Name   string
	Sets   []RawSet
	Chains []RawChain
}

// RawChain is a chain of a RawTable.
type RawChain struct {
	Name  string
	Base  *Base
	Rules []RawRule
}

// RawRule is a rule of a RawTable.
type RawRule struct {
	Exprs [][]byte
	// Proto is the protocol that the rule demands, or 0. The kernel checks it for some matches of iptables.
	Proto byte
	// Sets are the rule's anonymous sets.
	Sets []RawSet
}

// RawSet is a set or map of a RawTable.
type RawSet struct {
	Name  string
	Attrs []byte   // NFTA_SET_*, without its table, name and id
	Elems [][]byte // NFTA_SET_ELEM_* of each element
}

// TableID identifies a table in a namespace.
type TableID struct {
	Family Family
	Name   string
}

func (id TableID) String() string { return id.Family.String() + " " + id.Name }

// ID returns the table's identity in the kernel, where its name ends with a digest of its content.
func (t RawTable) ID() TableID {
	h := sha256.New()
	for _, u := range append(t.content(t.Name), t.hooks(t.Name)) {
		for _, m := range u {
			h.Write(m.body)
		}
	}
	return TableID{t.Family, fmt.Sprintf("%s_%x", t.Name, h.Sum(nil)[:5])}
}

// Swap makes tables the only ones whose names begin with prefix, and returns their ids and whether it has changed any.
// It builds each new table beside the old ones. The last transaction connects the new tables to their hooks and deletes
// the old ones, so a packet never meets half a table. It adds the changes to the plan of the context.
func (c *Conn) Swap(ctx context.Context, prefix string, tables []RawTable) (ids []TableID, changed bool, err error) {
	for _, t := range tables {
		ids = append(ids, t.ID())
	}
	p := plan.From(ctx)
	for range attempts {
		var gen, now uint32
		if gen, err = c.Generation(); err != nil {
			return ids, false, err
		}
		var list []unit
		if list, err = c.planSwap(p, prefix, tables, ids); err != nil || len(list) == 0 || p.IsDry() {
			return ids, false, err
		}
		if now, err = c.commit(gen, list); err == nil {
			c.clocks.stepped(c.cookie, gen, now)
			return ids, true, nil
		}
		if !errors.Is(err, errMoved) {
			break
		}
	}
	return ids, false, fmt.Errorf("cannot change the tables %s…: %w", prefix, err)
}

func (c *Conn) planSwap(p *plan.Plan, prefix string, tables []RawTable, ids []TableID) (list []unit, err error) {
	isActive, err := c.Tables()
	if err != nil {
		return nil, err
	}
	var last unit
	for i, t := range tables {
		id := ids[i]
		if active, exists := isActive[id]; exists {
			rules := 0
			if err := c.ask(unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP, id.Family, func([]byte) { rules++ },
				text(unix.NFTA_RULE_TABLE, id.Name)); err != nil {
				return nil, err
			}
			if active && rules == t.ruleCount() {
				continue
			}
			list = append(list, unit{id.deletion()}) // it is damaged, or was never finished
		}
		p.Add("table %s", id)
		list, last = append(list, t.content(id.Name)...), append(last, t.hooks(id.Name)...)
	}
	for id := range isActive {
		if strings.HasPrefix(id.Name, prefix) && !slices.Contains(ids, id) {
			p.Remove("table %s", id)
			last = append(last, id.deletion())
		}
	}
	if len(last) > 0 {
		list = append(list, last)
	}
	return list, nil
}

// Tables returns all tables of the namespace, and whether each is active. The kernel ignores a dormant one.
func (c *Conn) Tables() (isActive map[TableID]bool, err error) {
	replies, err := c.c.Execute(newMessage(unix.NFT_MSG_GETTABLE, unix.NLM_F_DUMP, 0).netlink())
	if err != nil {
		return nil, fmt.Errorf("cannot list the tables of nftables: %w", err)
	}
	isActive = map[TableID]bool{}
	for _, r := range replies {
		if len(r.Data) > 4 {
			id := TableID{Family(r.Data[0]), str(nl.Nested(r.Data[4:], unix.NFTA_TABLE_NAME))}
			isActive[id] = u32(nl.Nested(r.Data[4:], unix.NFTA_TABLE_FLAGS))&dormant == 0
		}
	}
	return isActive, nil
}

func (id TableID) deletion() message {
	return newMessage(unix.NFT_MSG_DELTABLE, 0, id.Family, text(unix.NFTA_TABLE_NAME, id.Name))
}

func (t RawTable) ruleCount() (n int) {
	for _, c := range t.Chains {
		n += len(c.Rules)
	}
	return n
}

// content returns the messages that create the table under a name, without its base chains.
func (t RawTable) content(name string) []unit {
	named := Table{Family: t.Family, Name: name}
	list := units(named, []step{{kind: addTable}})
	for _, c := range t.Chains {
		if c.Base == nil {
			list = append(list, unit{addChainMessage(named, Chain{Name: c.Name})})
		}
	}
	for _, s := range t.Sets {
		for _, m := range s.messages(named) {
			list = append(list, unit{m})
		}
	}
	for _, c := range t.Chains {
		for _, r := range c.Rules {
			if c.Base == nil {
				list = append(list, r.messages(named, c.Name))
			}
		}
	}
	return list
}

// hooks returns the messages that add the base chains.
func (t RawTable) hooks(name string) (u unit) {
	named := Table{Family: t.Family, Name: name}
	for _, c := range t.Chains {
		if c.Base == nil {
			continue
		}
		u = append(u, addChainMessage(named, Chain{Name: c.Name, Base: c.Base}))
		for _, r := range c.Rules {
			u = append(u, r.messages(named, c.Name)...)
		}
	}
	return u
}

func (r RawRule) messages(t Table, chain string) (u unit) {
	for _, s := range r.Sets {
		u = append(u, s.messages(t)...)
	}
	compat := nest(unix.NFTA_RULE_COMPAT, num(unix.NFTA_RULE_COMPAT_PROTO, uint32(r.Proto)), num(unix.NFTA_RULE_COMPAT_FLAGS, 0))
	return append(u, newMessage(unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_APPEND, t.Family,
		text(unix.NFTA_RULE_TABLE, t.Name), text(unix.NFTA_RULE_CHAIN, chain), listOf(unix.NFTA_RULE_EXPRESSIONS, r.Exprs), compat))
}

// maxElemBytes bounds the elements in a message, because an attribute is limited to 64 KiB.
const maxElemBytes = 30 << 10

func (s RawSet) messages(t Table) []message {
	const anyID = 1 // the kernel demands one, but other messages refer to the name
	out := []message{newMessage(unix.NFT_MSG_NEWSET, unix.NLM_F_CREATE, t.Family,
		text(unix.NFTA_SET_TABLE, t.Name), text(unix.NFTA_SET_NAME, s.Name), num(unix.NFTA_SET_ID, anyID), s.Attrs)}
	for rest := s.Elems; len(rest) > 0; {
		n := 0
		for size := 0; n < len(rest) && size < maxElemBytes; n++ {
			size += len(rest[n])
		}
		out = append(out, newMessage(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, t.Family, text(unix.NFTA_SET_ELEM_LIST_TABLE, t.Name),
			text(unix.NFTA_SET_ELEM_LIST_SET, s.Name), listOf(unix.NFTA_SET_ELEM_LIST_ELEMENTS, rest[:n])))
		rest = rest[n:]
	}
	return out
}
