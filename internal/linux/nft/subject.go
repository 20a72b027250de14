package nft

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// subject describes the object of message i in a transaction, such as "rule 2 of chain inet t c (meta, payload)".
func subject(list []unit, i int) string {
	msgs := slices.Concat(list...)
	if i >= len(msgs) {
		return "the transaction"
	}
	m := msgs[i]
	names := m.names()
	switch m.typ &^ subsys {
	case unix.NFT_MSG_NEWTABLE, unix.NFT_MSG_DELTABLE:
		return "table " + names[0]
	case unix.NFT_MSG_NEWCHAIN, unix.NFT_MSG_DELCHAIN:
		return "chain " + strings.Join(names, " ")
	case unix.NFT_MSG_NEWSET, unix.NFT_MSG_DELSET:
		return "set " + strings.Join(names, " ")
	case unix.NFT_MSG_NEWSETELEM, unix.NFT_MSG_DELSETELEM:
		return "elements of set " + strings.Join(names, " ")
	case unix.NFT_MSG_DELRULE:
		return "rules of chain " + strings.Join(names, " ")
	case unix.NFT_MSG_NEWRULE:
		n := 1
		for _, other := range msgs[:i] {
			if other.typ == m.typ && slices.Equal(other.names(), names) {
				n++
			}
		}
		return fmt.Sprintf("rule %d of chain %s (%s)", n, strings.Join(names, " "), strings.Join(m.expressions(), ", "))
	}
	return "the transaction"
}

// names returns the table of a message, with its family, and the name of the object in it.
func (m message) names() []string {
	inner := uint16(2) // of rules, sets and elements; messages about tables have no such name
	switch m.typ &^ subsys {
	case unix.NFT_MSG_NEWTABLE, unix.NFT_MSG_DELTABLE:
		inner = 0
	case unix.NFT_MSG_NEWCHAIN, unix.NFT_MSG_DELCHAIN:
		inner = unix.NFTA_CHAIN_NAME
	}
	out := []string{""}
	nl.EachAttr(m.body[4:], func(typ uint16, data []byte) {
		switch name := strings.TrimRight(string(data), "\x00"); typ {
		case 1:
			out[0] = Family(m.body[0]).String() + " " + name
		case inner:
			out = append(out, name)
		}
	})
	return out
}

// expressions returns the names of a rule's expressions without duplicates.
func (m message) expressions() []string {
	var out []string
	nl.EachAttr(nl.Nested(m.body[4:], unix.NFTA_RULE_EXPRESSIONS), func(_ uint16, elem []byte) {
		nl.EachAttr(elem, func(typ uint16, data []byte) {
			if name := strings.TrimRight(string(data), "\x00"); typ == unix.NFTA_EXPR_NAME && !slices.Contains(out, name) {
				out = append(out, name)
			}
		})
	})
	return out
}
