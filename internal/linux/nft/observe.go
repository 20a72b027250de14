package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// accept is NF_ACCEPT (linux/netfilter.h).
const accept = 1

// dormant is NFT_TABLE_F_DORMANT (linux/netfilter/nf_tables.h).
const dormant = 1

// Observe reads a table. It returns nil if there is none.
func (c *Conn) Observe(family Family, name string) (*Table, error) {
	t := &Table{Family: family, Name: name}
	err := c.ask(unix.NFT_MSG_GETTABLE, 0, family, func(body []byte) {
		nl.EachAttr(body, func(typ uint16, data []byte) {
			if typ == unix.NFTA_TABLE_FLAGS {
				t.Dormant = u32(data)&dormant != 0
			}
		})
	}, text(unix.NFTA_TABLE_NAME, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = errors.Join(c.observeChains(t), c.observeSets(t))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list table %s %s: %w", family, name, err)
	}
	return t, nil
}

func (c *Conn) observeChains(t *Table) error {
	at := map[string]int{}
	err := c.ask(unix.NFT_MSG_GETCHAIN, unix.NLM_F_DUMP, t.Family, func(body []byte) {
		table, ch := "", Chain{}
		nl.EachAttr(body, func(typ uint16, data []byte) {
			switch typ {
			case unix.NFTA_CHAIN_TABLE:
				table = str(data)
			case unix.NFTA_CHAIN_NAME:
				ch.Name = str(data)
			case unix.NFTA_CHAIN_TYPE:
				ch.base().Type = str(data)
			case unix.NFTA_CHAIN_POLICY:
				ch.base().Drops = u32(data) != accept
			case unix.NFTA_CHAIN_HOOK:
				nl.EachAttr(data, func(typ uint16, data []byte) {
					switch typ {
					case unix.NFTA_HOOK_HOOKNUM:
						ch.base().Hook = u32(data)
					case unix.NFTA_HOOK_PRIORITY:
						ch.base().Priority = int32(u32(data))
					}
				})
			}
		})
		if table == t.Name {
			at[ch.Name] = len(t.Chains)
			t.Chains = append(t.Chains, ch)
		}
	})
	if err != nil {
		return err
	}
	return c.ask(unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP, t.Family, func(body []byte) {
		table, chain, r := "", "", Rule{}
		nl.EachAttr(body, func(typ uint16, data []byte) {
			switch typ {
			case unix.NFTA_RULE_TABLE:
				table = str(data)
			case unix.NFTA_RULE_CHAIN:
				chain = str(data)
			case unix.NFTA_RULE_USERDATA:
				r.ID = parseComment(data)
			}
		})
		if i, ok := at[chain]; ok && table == t.Name {
			t.Chains[i].Rules = append(t.Chains[i].Rules, r)
		}
	}, text(unix.NFTA_RULE_TABLE, t.Name))
}

func (c *Chain) base() *Base {
	if c.Base == nil {
		c.Base = &Base{}
	}
	return c.Base
}

func (c *Conn) observeSets(t *Table) error {
	err := c.ask(unix.NFT_MSG_GETSET, unix.NLM_F_DUMP, t.Family, func(body []byte) {
		table, s, flags, dataType := "", Set{Elems: map[string]string{}}, uint32(0), uint32(0)
		nl.EachAttr(body, func(typ uint16, data []byte) {
			switch typ {
			case unix.NFTA_SET_TABLE:
				table = str(data)
			case unix.NFTA_SET_NAME:
				s.Name = str(data)
			case unix.NFTA_SET_FLAGS:
				flags = u32(data)
			case unix.NFTA_SET_KEY_TYPE:
				s.Key.Magic = u32(data)
			case unix.NFTA_SET_KEY_LEN:
				s.Key.Len = u32(data)
			case unix.NFTA_SET_DATA_TYPE:
				dataType = u32(data)
			case unix.NFTA_SET_DATA_LEN:
				s.Data.Len = u32(data)
			case unix.NFTA_SET_USERDATA:
				s.typeOf = parseSources(data)
			}
		})
		if table != t.Name || flags&unix.NFT_SET_ANONYMOUS != 0 {
			return
		}
		if flags&unix.NFT_SET_MAP == 0 {
			s.Data = Type{}
		} else if dataType == unix.NFT_DATA_VERDICT {
			s.Verdict, s.Data = true, Type{}
		} else {
			s.Data.Magic = dataType
		}
		if flags&unix.NFT_SET_EVAL != 0 {
			s.Dynamic = u32(nl.Nested(body, unix.NFTA_SET_DESC, unix.NFTA_SET_DESC_SIZE))
		}
		t.Sets = append(t.Sets, s)
	}, text(unix.NFTA_SET_TABLE, t.Name))
	if err != nil {
		return err
	}
	for _, s := range t.Sets {
		if s.Dynamic > 0 {
			continue
		}
		if err := c.observeElems(t, s); err != nil {
			return err
		}
	}
	return nil
}

// observeElems reads the elements of a set. The kernel resumes a long dump at a position in the set's hash table, which
// it resizes in the background after a transaction. Such a dump repeats an element for each one that it leaves out, and
// nothing else reveals the gap.
func (c *Conn) observeElems(t *Table, s Set) error {
	for range attempts {
		clear(s.Elems)
		listed, err := c.dumpElems(t, s)
		if err != nil || listed == len(s.Elems) {
			return err
		}
	}
	return fmt.Errorf("set %s keeps changing", s.Name)
}

// dumpElems adds the elements of one dump to s, and returns their number, including repetitions.
func (c *Conn) dumpElems(t *Table, s Set) (listed int, err error) {
	err = c.EachElement(t.Family, t.Name, s.Name, func(e []byte) {
		s.Elems[value(nl.Nested(e, unix.NFTA_SET_ELEM_KEY))] = value(nl.Nested(e, unix.NFTA_SET_ELEM_DATA))
		listed++
	})
	return listed, err
}

// value returns the data of an NFTA_DATA_* attribute: octets, or the chain of a jump.
func value(b []byte) (out string) {
	nl.EachAttr(b, func(typ uint16, data []byte) {
		switch typ {
		case unix.NFTA_DATA_VALUE:
			out = string(data)
		case unix.NFTA_DATA_VERDICT:
			chain, code := "", uint32(0)
			nl.EachAttr(data, func(typ uint16, v []byte) {
				switch typ {
				case unix.NFTA_VERDICT_CHAIN:
					chain = str(v)
				case unix.NFTA_VERDICT_CODE:
					code = u32(v)
				}
			})
			if int32(code) == unix.NFT_JUMP {
				out = chain
			}
		}
	})
	return out
}

func str(b []byte) string { return strings.TrimRight(string(b), "\x00") }

func u32(b []byte) uint32 {
	if len(b) != 4 {
		return 0
	}
	return binary.BigEndian.Uint32(b)
}
