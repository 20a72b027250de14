package nft

import (
	"golang.org/x/sys/unix"
)

// RawTable is a table whose rules, sets and objects are netlink attributes, as the kernel lists them. So it can hold
// copies of any other table's contents. Nothing in it is changed in place: what differs must have another name. See
// Editor.Install.
type RawTable struct {
	TableID
	Objects []RawObject
	// Lists are sets whose elements come from Editor.ChangeElements, or from rules. Sets have fixed elements.
	Lists, Sets []RawSet
	Chains      []RawChain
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

// RawObject is a stateful object of a RawTable, such as a named limit.
type RawObject struct {
	Name string
	Type uint32 // NFT_OBJECT_*
	Data []byte // the content of NFTA_OBJ_DATA
}

// TableID identifies a table in a namespace.
type TableID struct {
	Family Family
	Name   string
}

func (id TableID) String() string { return id.Family.String() + " " + id.Name }

// message returns a message about the table or about something in it. The table's name is the first attribute of all.
func (id TableID) message(typ, flags uint16, attrs ...[]byte) message {
	return newMessage(typ, flags, id.Family, append([][]byte{text(unix.NFTA_TABLE_NAME, id.Name)}, attrs...)...)
}

func (r RawRule) messages(t TableID, chain string) (u unit) {
	for _, s := range r.Sets {
		u = append(append(u, s.declaration(t)), elementMessages(t, s.Name, unix.NFT_MSG_NEWSETELEM, s.Elems)...)
	}
	compat := nest(unix.NFTA_RULE_COMPAT, num(unix.NFTA_RULE_COMPAT_PROTO, uint32(r.Proto)), num(unix.NFTA_RULE_COMPAT_FLAGS, 0))
	return append(u, t.message(unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_APPEND,
		text(unix.NFTA_RULE_CHAIN, chain), listOf(unix.NFTA_RULE_EXPRESSIONS, r.Exprs), compat))
}

func (s RawSet) declaration(t TableID) message {
	const anyID = 1 // the kernel demands one, but other messages refer to the name
	return t.message(unix.NFT_MSG_NEWSET, unix.NLM_F_CREATE, text(unix.NFTA_SET_NAME, s.Name), num(unix.NFTA_SET_ID, anyID), s.Attrs)
}

// maxElemBytes bounds the elements in a message, because an attribute is limited to 64 KiB.
const maxElemBytes = 30 << 10

// elementMessages returns the messages that add or delete elements.
func elementMessages(t TableID, set string, typ uint16, elems [][]byte) (out []message) {
	for len(elems) > 0 {
		n := 0
		for size := 0; n < len(elems) && size < maxElemBytes; n++ {
			size += len(elems[n])
		}
		out = append(out, t.message(typ, 0, text(unix.NFTA_SET_ELEM_LIST_SET, set), listOf(unix.NFTA_SET_ELEM_LIST_ELEMENTS, elems[:n])))
		elems = elems[n:]
	}
	return out
}

func (o RawObject) message(t TableID, typ uint16) message {
	return t.message(typ, 0, text(unix.NFTA_OBJ_NAME, o.Name), num(unix.NFTA_OBJ_TYPE, o.Type), nest(unix.NFTA_OBJ_DATA, o.Data))
}
