package kernel

import (
	"fmt"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// inputTable is another program's table with chains for incoming packets, in the kernel's own encoding.
type inputTable struct {
	id     nft.TableID
	legacy bool // from iptables-legacy
	bases  []inputChain
	err    error // why it is empty
	// rules returns the expressions of each rule in a chain.
	rules func(chain string) ([][]attrs, error)
	// set returns the declaration of a set, and elements its elements.
	set      func(name string) (attrs, error)
	elements func(set string) ([]element, error)
	object   func(typ uint32, name string) (nft.RawObject, error)
	ipset    func(index uint16) (*ipsetSource, error)
}

// inputChain is a base chain at the hook input.
type inputChain struct {
	name     string
	drops    bool // by its policy
	priority int32
}

func (t inputTable) String() string {
	if t.legacy {
		return fmt.Sprintf("table %s (%s-legacy)", t.id, toolOf(t.id.Family == nft.IPv6))
	}
	return "table " + t.id.String()
}

// copyID returns the identity of the table's copy.
func (t inputTable) copyID() nft.TableID {
	if t.legacy {
		return nft.TableID{Family: t.id.Family, Name: firewall.GateTables + "-legacy_" + t.id.Name}
	}
	return nft.TableID{Family: t.id.Family, Name: firewall.GateTables + "_" + t.id.Name}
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
		i := slices.IndexFunc(out, func(t inputTable) bool { return t.id == id })
		if i < 0 {
			i, out = len(out), append(out, newInputTable(conn, id))
		}
		drops := c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop
		out[i].bases = append(out[i].bases, inputChain{c.Name, drops, int32(*c.Priority)})
	}
	for _, id := range legacyInputTables(ns) {
		out = append(out, readLegacyTable(ns, id))
	}
	for i, t := range out {
		out[i].ipset = cached(func(index uint16) (*ipsetSource, error) { return readIPSet(ns, t.id.Family, index) })
	}
	return out, nil
}

func newInputTable(conn *nft.Conn, id nft.TableID) inputTable {
	t := inputTable{id: id}
	t.rules = cached(func(chain string) (out [][]attrs, err error) {
		err = conn.EachRule(id.Family, id.Name, chain, func(rule []byte) {
			out = append(out, attrs(rule).list(unix.NFTA_RULE_EXPRESSIONS))
		})
		return out, unreadable("chain", chain, id, err)
	})
	t.set = cached(func(name string) (attrs, error) {
		declared, err := conn.SetAttrs(id.Family, id.Name, name)
		return declared, unreadable("set", name, id, err)
	})
	t.elements = cached(func(set string) ([]element, error) {
		declared, err := t.set(set)
		if err != nil {
			return nil, err
		}
		return readElements(conn, setID{id, set}, setFlags(declared.number(unix.NFTA_SET_FLAGS)))
	})
	t.object = func(typ uint32, name string) (nft.RawObject, error) {
		o, err := conn.Object(id, typ, name)
		return o, unreadable("object", name, id, err)
	}
	return t
}

// unreadable names an object in an error, unless that is nil.
func unreadable(kind, name string, table nft.TableID, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot read %s %s of table %s: %w", kind, name, table, err)
}

// cached returns a function that reads each object once.
func cached[K comparable, T any](read func(K) (T, error)) func(K) (T, error) {
	known := map[K]T{}
	return func(key K) (T, error) {
		if v, ok := known[key]; ok {
			return v, nil
		}
		v, err := read(key)
		if err == nil {
			known[key] = v
		}
		return v, err
	}
}
