package kernel

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// These are missing in package unix (linux/netfilter/nf_tables.h).
const (
	elemKeyEnd     = 10   // NFTA_SET_ELEM_KEY_END
	elemCatchAll   = 2    // NFT_SET_ELEM_CATCHALL
	setExpr        = 17   // NFTA_SET_EXPR
	setExpressions = 18   // NFTA_SET_EXPRESSIONS
	setConcat      = 0x80 // NFT_SET_CONCAT
)

// element is an element or an interval of a set, without its counters.
type element struct {
	key string // empty for the catch-all element, `*`
	// end is the key after an interval, or the last key of an interval of concatenations. Without it, an interval is open.
	end  string
	data string        // the attribute NFTA_SET_ELEM_DATA of a map, with its header
	left time.Duration // until it expires; 0: never
	// isEnd marks the end of an interval, which the kernel lists apart: see setFlags.joinIntervals.
	isEnd bool
}

func parseElement(a []byte) (e element) {
	nl.EachAttr(a, func(typ uint16, data []byte) {
		switch typ {
		case unix.NFTA_SET_ELEM_KEY:
			e.key = string(nl.Nested(data, unix.NFTA_DATA_VALUE))
		case elemKeyEnd:
			e.end = string(nl.Nested(data, unix.NFTA_DATA_VALUE))
		case unix.NFTA_SET_ELEM_DATA:
			e.data = string(nl.AppendAttr(nil, typ, data))
		case unix.NFTA_SET_ELEM_FLAGS:
			e.isEnd = attrs(a).number(typ)&unix.NFT_SET_ELEM_INTERVAL_END != 0
		case unix.NFTA_SET_ELEM_EXPIRATION:
			var ms uint64
			_, _ = binary.Decode(data, binary.BigEndian, &ms)
			const shortest = 10 * time.Millisecond // the kernel rounds down to ticks, and 0 would mean never
			e.left = max(shortest, time.Duration(ms)*time.Millisecond)
		}
	})
	return e
}

// compareElements orders by key. The end of an interval precedes the start of an adjacent one.
func compareElements(a, b element) int {
	switch byKey := strings.Compare(a.key, b.key); {
	case byKey != 0:
		return byKey
	case a.isEnd == b.isEnd:
		return strings.Compare(a.end, b.end)
	case a.isEnd:
		return -1
	}
	return 1
}

// setFlags are the NFT_SET_* flags of a set.
type setFlags uint32

func (f setFlags) has(any uint32) bool { return uint32(f)&any != 0 }

// isTree reports whether the kernel has two elements for each interval: its start and its end.
func (f setFlags) isTree() bool { return f.has(unix.NFT_SET_INTERVAL) && !f.has(setConcat) }

// joinIntervals returns the kernel's sorted elements with one for each interval. It leaves out halves of intervals: an
// end outlasts a start that has expired.
func (f setFlags) joinIntervals(all []element) (out []element) {
	if !f.isTree() {
		return all
	}
	for i, e := range all {
		switch {
		case e.isEnd:
		case e.key == "" || i == len(all)-1:
			out = append(out, e)
		case all[i+1].isEnd:
			e.end = all[i+1].key
			out = append(out, e)
		}
	}
	return out
}

// forever is the timeout of an element that must not get the default one of its set.
const forever = 10 * 365 * 24 * time.Hour

// encode returns the attributes of the kernel's elements.
func (f setFlags) encode(elems []element) (out [][]byte) {
	key := func(typ uint16, key string) []byte {
		return nl.AppendAttr(nil, typ, nl.AppendAttr(nil, unix.NFTA_DATA_VALUE, []byte(key)))
	}
	for _, e := range elems {
		a := key(unix.NFTA_SET_ELEM_KEY, e.key)
		if e.key == "" {
			a = attrs{}.withNumber(unix.NFTA_SET_ELEM_FLAGS, elemCatchAll)
		}
		a = append(a, e.data...)
		if f.has(unix.NFT_SET_TIMEOUT) {
			ms := uint64(cmp.Or(e.left, forever).Milliseconds())
			a = nl.AppendAttr(a, unix.NFTA_SET_ELEM_TIMEOUT, binary.BigEndian.AppendUint64(nil, ms))
		}
		switch {
		case e.end == "":
			out = append(out, a)
		case f.isTree():
			end := attrs(key(unix.NFTA_SET_ELEM_KEY, e.end)).withNumber(unix.NFTA_SET_ELEM_FLAGS, unix.NFT_SET_ELEM_INTERVAL_END)
			out = append(out, a, end)
		default:
			out = append(out, append(a, key(elemKeyEnd, e.end)...))
		}
	}
	return out
}

// setID identifies a set in a namespace.
type setID struct {
	table nft.TableID
	name  string
}

// readElements returns the elements of a set, sorted. A listing that needs several datagrams skips an element if an
// earlier one is removed meanwhile, and many while the kernel resizes a hash table. So such a set is listed until that
// finds nothing new. The result may thus have elements that have just been deleted.
func readElements(conn *nft.Conn, id setID, flags setFlags) (all []element, err error) {
	const fitInDatagram, mostListings = 32, 4
	for range mostListings {
		known := len(all)
		err = conn.EachElement(id.table.Family, id.table.Name, id.name, func(a []byte) { all = append(all, parseElement(a)) })
		if err != nil {
			return nil, unreadable("set", id.name, id.table, err)
		}
		slices.SortFunc(all, compareElements)
		all = slices.CompactFunc(all, func(a, b element) bool { return compareElements(a, b) == 0 })
		if len(all) == known || len(all) <= fitInDatagram {
			break
		}
	}
	return flags.joinIntervals(all), nil
}

// expiryTolerance is the difference between two elements' lifetimes that is no change. Their sets are read one after the
// other.
const expiryTolerance = 5 * time.Second

// diffElements returns the changes that lead from some sorted elements to others.
func diffElements(have, want []element) (deleted, added []element) {
	for len(have) > 0 && len(want) > 0 {
		h, w := have[0], want[0]
		switch order := compareElements(h, w); {
		case order < 0:
			deleted, have = append(deleted, h), have[1:]
		case order > 0:
			added, want = append(added, w), want[1:]
		default:
			const lasting = forever / 2
			lifetimes := min(cmp.Or(h.left, lasting), lasting) - min(cmp.Or(w.left, lasting), lasting)
			if h.data != w.data || lifetimes.Abs() > expiryTolerance {
				deleted, added = append(deleted, h), append(added, w)
			}
			have, want = have[1:], want[1:]
		}
	}
	return append(deleted, have...), append(added, want...)
}
