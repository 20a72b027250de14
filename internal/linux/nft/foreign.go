package nft

import (
	"fmt"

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

// Object returns a stateful object.
func (c *Conn) Object(table TableID, typ uint32, name string) (RawObject, error) {
	o := RawObject{Name: name, Type: typ}
	err := c.ask(unix.NFT_MSG_GETOBJ, 0, table.Family, func(body []byte) { o.Data = nl.Nested(body, unix.NFTA_OBJ_DATA) },
		text(unix.NFTA_OBJ_TABLE, table.Name), text(unix.NFTA_OBJ_NAME, name), num(unix.NFTA_OBJ_TYPE, typ))
	return o, err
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
