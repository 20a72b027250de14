// Package kernel reads the other firewalls of a host. If one would drop packets that swarmnet forwards, the package
// adds an accept rule to it. It also makes published ports obey their rules for incoming traffic.
package kernel

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// ourTables is the prefix of our tables' names.
const ourTables = "swarmnet"

var families = map[nftables.TableFamily]string{
	nftables.TableFamilyINet: "inet", nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6",
}

// Hook is a netfilter hook.
type Hook = *nftables.ChainHook

// Input is the hook for packets to the host, Output for its own, and Forward for forwarded ones.
var (
	Input   Hook = nftables.ChainHookInput
	Output  Hook = nftables.ChainHookOutput
	Forward Hook = nftables.ChainHookForward
	// Prerouting precedes Input and Forward.
	Prerouting Hook = nftables.ChainHookPrerouting
)

// Chains returns the other firewalls' filter chains at a hook. They include our rules in these chains. If some cannot
// be read completely, it returns all of them, and an error.
func Chains(ns *netns.Handle, hook Hook) ([]firewall.Chain, error) {
	return chainsWhere(ns, filtersAt(hook))
}

func chainsWhere(ns *netns.Handle, keep func(*nftables.Chain) bool) ([]firewall.Chain, error) {
	var out []firewall.Chain
	err := eachBaseWhere(ns, keep, func(b base) error {
		c := b.readAll()
		out = append(out, c)
		return c.Unreadable
	})
	return out, err
}

// ruleset lists the attributes of rules and of set elements, as nft.Conn does.
type ruleset interface {
	EachRule(family nft.Family, table, chain string, fn func([]byte)) error
	EachElement(family nft.Family, table, set string, fn func([]byte)) error
}

// base is a base chain in the kernel.
type base struct {
	chain *nftables.Chain
	from  ruleset
}

// eachBase calls fn for each of the other firewalls' filter chains at a hook, and joins the errors.
func eachBase(ns *netns.Handle, hook Hook, fn func(base) error) error {
	return eachBaseWhere(ns, filtersAt(hook), fn)
}

func filtersAt(hook Hook) func(*nftables.Chain) bool {
	return func(c *nftables.Chain) bool { return *c.Hooknum == *hook && c.Type == nftables.ChainTypeFilter }
}

func translatesAt(hook Hook) func(*nftables.Chain) bool {
	return func(c *nftables.Chain) bool { return *c.Hooknum == *hook && c.Type == nftables.ChainTypeNAT }
}

// listBases returns the other firewalls' base chains that keep selects.
func listBases(ns *netns.Handle, keep func(*nftables.Chain) bool) ([]*nftables.Chain, error) {
	lister, err := nftables.New(nftables.WithNetNSFd(ns.FD()))
	if err != nil {
		return nil, err
	}
	all, err := lister.ListChains()
	return slices.DeleteFunc(all, func(c *nftables.Chain) bool {
		_, ip := families[c.Table.Family]
		return !ip || c.Hooknum == nil || !keep(c) || strings.HasPrefix(c.Table.Name, ourTables)
	}), err
}

// eachBaseWhere is like eachBase, for any base chains that keep selects.
func eachBaseWhere(ns *netns.Handle, keep func(*nftables.Chain) bool, fn func(base) error) error {
	all, err := listBases(ns, keep)
	if err != nil {
		return err
	}
	var errs []error
	for _, c := range all {
		conn, err := nft.Open(ns) // one for each chain, because a failed dump may leave replies behind
		if err != nil {
			return err
		}
		defer conn.Close()
		errs = append(errs, fn(base{c, conn}))
	}
	return errors.Join(errs...)
}

// rules returns the rules of a chain in the same table.
func (b base) rules(name string) (out []*nftables.Rule, err error) {
	t := b.chain.Table
	chain := &nftables.Chain{Table: t, Name: name}
	err = b.from.EachRule(nft.Family(t.Family), t.Name, name, func(a []byte) {
		out = append(out, decodeRule(chain, a))
	})
	if err != nil {
		return nil, b.unreadable("chain "+name, err)
	}
	return out, nil
}

// elements returns the elements of a set in the same table.
func (b base) elements(name string) (out []nftables.SetElement, err error) {
	t := b.chain.Table
	err = b.from.EachElement(nft.Family(t.Family), t.Name, name, func(a []byte) { out = append(out, decodeElement(a)) })
	if errors.Is(err, os.ErrNotExist) { // its rule has just been deleted, too
		return nil, nil
	}
	return out, err
}

func (b base) unreadable(what string, err error) error {
	return fmt.Errorf("cannot read %s of table %s %s: %w", what, families[b.chain.Table.Family], b.chain.Table.Name, err)
}

// readAll converts the chain with all its rules.
func (b base) readAll() firewall.Chain {
	rules, err := b.rules(b.chain.Name)
	c := b.read(rules)
	if err != nil {
		c.Policy, c.Unreadable = firewall.Accept, err // perhaps no packet reaches the real policy
	}
	return c
}

// read converts the chain with the given rules, and the chains to which these jump.
func (b base) read(rules []*nftables.Rule) firewall.Chain {
	c := firewall.Chain{Family: families[b.chain.Table.Family], Table: b.chain.Table.Name, Name: b.chain.Name,
		Policy: firewall.Accept, Others: map[string][]firewall.Rule{}}
	if p := b.chain.Policy; p != nil && *p == nftables.ChainPolicyDrop {
		c.Policy = firewall.Drop
	}
	c.Rules = b.follow(rules, &c)
	return c
}

// addTarget adds the chain with that name to c.Others, unless it is there.
func (b base) addTarget(name string, c *firewall.Chain) {
	if _, known := c.Others[name]; name == "" || known {
		return
	}
	c.Others[name] = []firewall.Rule{{Unreadable: true}}
	rules, err := b.rules(name)
	if err != nil {
		c.Unreadable = err
		return
	}
	c.Others[name] = b.follow(rules, c)
}

// follow converts rules. It adds the chains to which they jump to c.
func (b base) follow(rules []*nftables.Rule, c *firewall.Chain) (out []firewall.Rule) {
	for _, r := range rules {
		one := read(r.Exprs)
		each, err := b.withoutSets(r.Exprs, 1)
		if err != nil {
			c.Unreadable = b.unreadable(fmt.Sprintf("the rule with handle %d in chain %s", r.Handle, r.Chain.Name), err)
			out = append(out, firewall.Rule{Unreadable: true})
			continue
		}
		for _, exprs := range each {
			b.addTarget(read(exprs).To, c)
		}
		switch {
		case len(each) == 1:
			one = read(each[0])
		case one.Action != firewall.Return: // a separate chain, so that the indexes of the other rules stay the same
			to := fmt.Sprintf("rule %d", r.Handle)
			c.Others[to] = nil
			for _, exprs := range each {
				c.Others[to] = append(c.Others[to], read(exprs))
			}
			one = firewall.Rule{Action: firewall.Jump, To: to, Expanded: true}
		}
		one.Ours = isOurs(r)
		out = append(out, one)
	}
	return out
}

// mostCombinations limits the rules into which one rule is split, because the sizes of its sets multiply.
const mostCombinations = 1 << 17

// withoutSets splits a rule that matches interfaces, protocols, ports or connection states with a set or a verdict
// map. It returns one rule for each element. It returns other rules unchanged. copies is the number of rules into
// which earlier sets have split it.
func (b base) withoutSets(exprs []expr.Any, copies int) (out [][]expr.Any, err error) {
	in := unknown
	for i, e := range exprs {
		l, ok := e.(*expr.Lookup)
		if !ok {
			in = load(e)
			continue
		}
		verdicts := l.IsDestRegSet && l.DestRegister == unix.NFT_REG_VERDICT
		name := in == iifName || in == oifName
		otherKey := !name && in != originalPort && in != protocol && in != destPort && in != ctState
		if l.Invert || l.IsDestRegSet && !verdicts || otherKey {
			continue
		}
		elems, err := b.elements(l.SetName)
		if err != nil {
			return nil, fmt.Errorf("set %s: %w", l.SetName, err)
		}
		if name && slices.ContainsFunc(elems, func(e nftables.SetElement) bool { return e.IntervalEnd }) {
			continue // names with wildcards
		}
		each := comparisons(elems)
		if len(each) > mostCombinations/copies {
			return nil, fmt.Errorf("its sets have more than %d combinations", mostCombinations)
		}
		for _, c := range each {
			more, err := b.withoutSets(slices.Concat(exprs[:i], c, exprs[i+1:]), copies*len(each))
			if err != nil {
				return nil, err
			}
			out = append(out, more...)
		}
		return out, nil
	}
	return [][]expr.Any{exprs}, nil
}

// comparisons returns an expression for each element of a set of numbers. In a set with intervals, an interval begins
// with an element and ends before the next one, which has IntervalEnd. One that includes the highest number has no
// end. In a verdict map, the element's verdict follows the expression.
func comparisons(elems []nftables.SetElement) (out [][]expr.Any) {
	sortElements(elems)
	hasIntervals := slices.ContainsFunc(elems, func(e nftables.SetElement) bool { return e.IntervalEnd })
	for i, e := range elems {
		switch {
		case e.IntervalEnd:
			continue
		case i+1 < len(elems) && elems[i+1].IntervalEnd && len(e.Key) == 2 && len(elems[i+1].Key) == 2:
			last := binary.BigEndian.AppendUint16(nil, binary.BigEndian.Uint16(elems[i+1].Key)-1)
			out = append(out, []expr.Any{&expr.Range{Op: expr.CmpOpEq, FromData: e.Key, ToData: last}})
		case i+1 == len(elems) && hasIntervals && len(e.Key) == 2:
			out = append(out, []expr.Any{&expr.Range{Op: expr.CmpOpEq, FromData: e.Key, ToData: []byte{0xff, 0xff}}})
		default:
			out = append(out, []expr.Any{&expr.Cmp{Op: expr.CmpOpEq, Data: e.Key}})
		}
		if e.VerdictData != nil {
			out[len(out)-1] = append(out[len(out)-1], e.VerdictData)
		}
	}
	return out
}

// sortElements orders by key. The end of an interval precedes the beginning of an adjacent one.
func sortElements(elems []nftables.SetElement) {
	slices.SortFunc(elems, func(a, b nftables.SetElement) int {
		if c := bytes.Compare(a.Key, b.Key); c != 0 || a.IntervalEnd == b.IntervalEnd {
			return c
		}
		if a.IntervalEnd {
			return -1
		}
		return 1
	})
}

// LegacyTables returns the tables of iptables-legacy that are in use.
func LegacyTables(ns *netns.Handle, v6 bool) (tables []string) {
	name := "ip_tables_names"
	if v6 {
		name = "ip6_tables_names"
	}
	_ = ns.Do(func() error {
		b, err := os.ReadFile("/proc/thread-self/net/" + name)
		tables = strings.Fields(string(b))
		return err // the file only exists if the module is loaded
	})
	return tables
}
