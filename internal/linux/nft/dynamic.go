package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// tableHandle is NFTA_TABLE_HANDLE (linux/netfilter/nf_tables.h).
const tableHandle = 4

// dynamicAttrs returns the attributes of a set that rules fill. By default, the kernel would search it for expired
// elements every second.
func (s Set) dynamicAttrs() [][]byte {
	ms := uint64(s.Timeout.Milliseconds())
	return [][]byte{
		attr(unix.NFTA_SET_TIMEOUT, binary.BigEndian.AppendUint64(nil, ms)),
		num(unix.NFTA_SET_GC_INTERVAL, uint32(ms/4)),
		nest(unix.NFTA_SET_DESC, num(unix.NFTA_SET_DESC_SIZE, s.Dynamic)),
	}
}

// Update is `update @set { FIELDS }`, and Count `update @set { FIELDS counter }`. If the set is full, the rule ends.
func Update(set string, fields ...field) Part { return update(set, fields) }
func Count(set string, fields ...field) Part  { return update(set, fields, &expr.Counter{}) }

func update(set string, fields []field, state ...expr.Any) Part {
	return part(append(load(fields),
		&expr.Dynset{SrcRegKey: reg32, SetName: set, Operation: unix.NFT_DYNSET_OP_UPDATE, Exprs: state})...)
}

// CountInRule is `counter`.
func CountInRule() Part { return part(&expr.Counter{}) }

// JumpChain is `jump CHAIN`, Return `return`.
func JumpChain(chain string) Part { return part(&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}) }
func Return() Part                { return part(&expr.Verdict{Kind: expr.VerdictReturn}) }

// Counter is an element that Count has added.
type Counter struct {
	Set, Key string
	Packets  uint64
	Expires  time.Time
}

// Counters returns the elements of the wanted sets of a table. handle is another number whenever the table has been
// created again, and 0 without a table. While a set changes, the kernel may repeat or leave out elements.
func (c *Conn) Counters(family Family, table string, wanted func(set string) bool) (
	out []Counter, handle uint64, err error,
) {
	var sets []string
	err = c.ask(unix.NFT_MSG_GETTABLE, 0, family, func(body []byte) { handle = u64(nl.Nested(body, tableHandle)) },
		text(unix.NFTA_TABLE_NAME, table))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	}
	if err == nil {
		err = c.ask(unix.NFT_MSG_GETSET, unix.NLM_F_DUMP, family, func(body []byte) {
			sets = append(sets, str(nl.Nested(body, unix.NFTA_SET_NAME)))
		}, text(unix.NFTA_SET_TABLE, table))
	}
	for _, set := range sets {
		if err == nil && wanted(set) {
			now := time.Now().Round(0)
			err = c.ask(unix.NFT_MSG_GETSETELEM, unix.NLM_F_DUMP, family, func(body []byte) {
				out = append(out, parseCounters(body, set, now)...)
			}, text(unix.NFTA_SET_ELEM_LIST_TABLE, table), text(unix.NFTA_SET_ELEM_LIST_SET, set))
		}
	}
	if err != nil {
		return nil, 0, fmt.Errorf("cannot read the counters of table %s %s: %w", family, table, err)
	}
	return out, handle, nil
}

// RuleCounter returns the packets that the CountInRule of a chain has counted, and the handle of its rule. Both are 0
// without such a rule.
func (c *Conn) RuleCounter(family Family, table, chain string) (packets, handle uint64, err error) {
	err = c.EachRule(family, table, chain, func(attrs []byte) {
		nl.EachAttr(nl.Nested(attrs, unix.NFTA_RULE_EXPRESSIONS), func(_ uint16, e []byte) {
			if str(nl.Nested(e, unix.NFTA_EXPR_NAME)) == "counter" {
				packets = u64(nl.Nested(e, unix.NFTA_EXPR_DATA, unix.NFTA_COUNTER_PACKETS))
				handle = u64(nl.Nested(attrs, unix.NFTA_RULE_HANDLE))
			}
		})
	})
	if err != nil {
		return 0, 0, fmt.Errorf("cannot read the counter of chain %s in table %s %s: %w", chain, family, table, err)
	}
	return packets, handle, nil
}

func parseCounters(body []byte, set string, now time.Time) (out []Counter) {
	nl.EachAttr(nl.Nested(body, unix.NFTA_SET_ELEM_LIST_ELEMENTS), func(_ uint16, e []byte) {
		out = append(out, Counter{
			Set: set, Key: value(nl.Nested(e, unix.NFTA_SET_ELEM_KEY)),
			Packets: u64(nl.Nested(e, unix.NFTA_SET_ELEM_EXPR, unix.NFTA_EXPR_DATA, unix.NFTA_COUNTER_PACKETS)),
			Expires: now.Add(time.Duration(u64(nl.Nested(e, unix.NFTA_SET_ELEM_EXPIRATION))) * time.Millisecond),
		})
	})
	return out
}

// DeleteCounters deletes elements of a table, and returns how many of the first ones it has deleted.
func (c *Conn) DeleteCounters(family Family, table string, list []Counter) (deleted int, err error) {
	const inSmallestBuffer = 200
	for some := range slices.Chunk(list, inSmallestBuffer) {
		var u unit
		for _, e := range some {
			s := step{set: Set{Name: e.Set}, drop: map[string]string{e.Key: ""}}
			u = append(u, elemMessages(Table{Family: family, Name: table}, s)...)
		}
		gen, err := c.Generation()
		if err != nil {
			return deleted, err
		}
		now, err := c.commit(gen, []unit{u})
		if err != nil {
			return deleted, err
		}
		c.clocks.stepped(c.cookie, gen, now)
		deleted += len(some)
	}
	return deleted, nil
}

func u64(b []byte) uint64 {
	if len(b) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}
