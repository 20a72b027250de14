package kernel

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// inputTable is another program's table with chains for incoming packets, in the kernel's own encoding.
type inputTable struct {
	family nft.Family
	name   string
	legacy bool // from iptables-legacy
	bases  []inputChain
	// rules returns the expressions of each rule in a chain.
	rules func(chain string) ([][]attrs, error)
	// set returns the declaration of a set, and elements its elements.
	set      func(name string) (attrs, error)
	elements func(set string) ([]attrs, error)
}

// inputChain is a base chain at the hook input.
type inputChain struct {
	name  string
	drops bool // by its policy
}

// copyName returns the name of the table's copy.
func (t inputTable) copyName() string {
	if t.legacy {
		return gatePrefix + "_legacy_" + t.name
	}
	return gatePrefix + "_" + t.name
}

// readInputTables returns the tables of nftables and iptables-legacy. It reads the rules and sets of nftables only on
// demand, through conn.
func readInputTables(ns *netns.Handle, conn *nft.Conn) (out []inputTable, err error) {
	isActive, err := conn.Tables()
	if err != nil {
		return nil, err
	}
	bases, err := listBases(ns, filtersAt(Input))
	if err != nil {
		return nil, err
	}
	for _, c := range bases {
		id := nft.TableID{Family: nft.Family(c.Table.Family), Name: c.Table.Name}
		if !isActive[id] {
			continue
		}
		i := slices.IndexFunc(out, func(t inputTable) bool { return t.family == id.Family && t.name == id.Name })
		if i < 0 {
			i, out = len(out), append(out, newInputTable(conn, id))
		}
		drops := c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop
		out[i].bases = append(out[i].bases, inputChain{c.Name, drops})
	}
	for _, id := range legacyInputTables(ns) {
		t, readErr := readLegacyTable(ns, id)
		out, err = append(out, t), errors.Join(err, readErr)
	}
	return out, err
}

func newInputTable(conn *nft.Conn, id nft.TableID) inputTable {
	t := inputTable{family: id.Family, name: id.Name}
	t.rules = cached("chain", id, func(chain string) (out [][]attrs, err error) {
		err = conn.EachRule(id.Family, id.Name, chain, func(rule []byte) {
			out = append(out, attrs(rule).list(unix.NFTA_RULE_EXPRESSIONS))
		})
		return out, err
	})
	t.set = cached("set", id, func(name string) (attrs, error) { return conn.SetAttrs(id.Family, id.Name, name) })
	t.elements = cached("set", id, func(set string) ([]attrs, error) { return readElements(conn, id, set) })
	return t
}

// cached returns a function that reads each object of a table once, and names it in errors.
func cached[T any](kind string, id nft.TableID, read func(name string) (T, error)) func(string) (T, error) {
	known := map[string]T{}
	return func(name string) (T, error) {
		if v, ok := known[name]; ok {
			return v, nil
		}
		v, err := read(name)
		if err != nil {
			return v, fmt.Errorf("cannot read %s %s of table %s: %w", kind, name, id, err)
		}
		known[name] = v
		return v, nil
	}
}

// These are NFTA_SET_ELEM_KEY_END, NFTA_SET_EXPR and NFTA_SET_EXPRESSIONS (linux/netfilter/nf_tables.h).
const (
	elemKeyEnd     = 10
	setExpr        = 17
	setExpressions = 18
)

// readElements returns the elements of a set by their keys, without their counters and timeouts. The end of an interval
// follows its start.
func readElements(conn *nft.Conn, id nft.TableID, set string) ([]attrs, error) {
	type element struct {
		order string
		isEnd bool
		attrs attrs
	}
	// While the kernel resizes a hash table, a listing repeats an element for each one that it leaves out.
	const attempts = 8
	for range attempts {
		var all []element
		err := conn.EachElement(id.Family, id.Name, set, func(b []byte) {
			a := attrs(b).only(unix.NFTA_SET_ELEM_KEY, elemKeyEnd, unix.NFTA_SET_ELEM_DATA, unix.NFTA_SET_ELEM_FLAGS)
			e := element{order: string(a.value(unix.NFTA_SET_ELEM_KEY)), isEnd: isIntervalEnd(a), attrs: a}
			if !e.isEnd { // the end of an interval precedes the start of an adjacent one
				e.order += "+" + string(a.value(elemKeyEnd))
			}
			all = append(all, e)
		})
		if err != nil {
			return nil, err
		}
		listed := len(all)
		slices.SortFunc(all, func(a, b element) int { return strings.Compare(a.order, b.order) })
		all = slices.CompactFunc(all, func(a, b element) bool { return a.order == b.order })
		if len(all) < listed {
			continue
		}
		var out []attrs
		for i, e := range all {
			lacksStart := e.isEnd && (i == 0 || all[i-1].isEnd) // the start has expired
			if !lacksStart {
				out = append(out, e.attrs)
			}
		}
		return out, nil
	}
	return nil, errors.New("it keeps changing")
}

func isIntervalEnd(element attrs) bool {
	return element.number(unix.NFTA_SET_ELEM_FLAGS)&unix.NFT_SET_ELEM_INTERVAL_END != 0
}
