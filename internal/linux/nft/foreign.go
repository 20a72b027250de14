package nft

import (
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// EachRule calls fn with the attributes of each rule in a chain. It decodes nothing, so the chain may be anyone's.
func (c *Conn) EachRule(family Family, table, chain string, fn func(attrs []byte)) error {
	return c.ask(unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP, family, fn,
		text(unix.NFTA_RULE_TABLE, table), text(unix.NFTA_RULE_CHAIN, chain))
}

// EachElement is like EachRule, for the elements of a set.
func (c *Conn) EachElement(family Family, table, set string, fn func(attrs []byte)) error {
	return c.ask(unix.NFT_MSG_GETSETELEM, unix.NLM_F_DUMP, family, func(body []byte) {
		nl.EachAttr(nl.Nested(body, unix.NFTA_SET_ELEM_LIST_ELEMENTS), func(_ uint16, attrs []byte) { fn(attrs) })
	}, text(unix.NFTA_SET_ELEM_LIST_TABLE, table), text(unix.NFTA_SET_ELEM_LIST_SET, set))
}

// SetAttrs returns the attributes of a set's declaration.
func (c *Conn) SetAttrs(family Family, table, set string) (attrs []byte, err error) {
	err = c.ask(unix.NFT_MSG_GETSET, 0, family, func(body []byte) { attrs = body },
		text(unix.NFTA_SET_TABLE, table), text(unix.NFTA_SET_NAME, set))
	return attrs, err
}
