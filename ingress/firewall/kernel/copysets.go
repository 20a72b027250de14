package kernel

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"regexp"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// digest returns ten characters that stand for some values.
func digest(content ...any) string {
	h := sha256.New()
	fmt.Fprintf(h, "%x", content)
	return fmt.Sprintf("%x", h.Sum(nil)[:5])
}

// unusualCharacters are those that nft(8) could not load again in a name.
var unusualCharacters = regexp.MustCompile(`[^\w.-]`)

// versioned returns the name for the copy of an object. It changes with the content: see nft.RawTable.
func versioned(name string, content ...any) string {
	return fmt.Sprintf("%.100s.%s", unusualCharacters.ReplaceAllString(name, "_"), digest(name, content))
}

// copyClause copies a clause with its sets and objects. It returns the anonymous sets, and the effect of a verdict map.
func (c *copier) copyClause(cl clause) (exprs []attrs, anonymous []nft.RawSet, verdicts effect) {
	verdicts.continues = true // if the map lacks the key
	for _, e := range cl {
		name, a := exprName(e), exprData(e)
		switch {
		case name == "match" && label(e) == "set":
			exprs = append(exprs, c.copyIPSetMatch(a)...)
			continue
		case name == "target" && label(e) == "SET":
			exprs = append(exprs, c.copyIPSetTarget(a)...)
			continue
		case name == "match" && label(e) == "hashlimit":
			a = withOwnHashlimit(a)
		case name == "objref":
			a = c.withOwnObject(a)
		case name == "lookup" || name == "dynset":
			set, isAnonymous, ofSet := c.copySet(a.text(setNameAttr), name == "lookup")
			if isAnonymous {
				anonymous = append(anonymous, set)
			}
			a, verdicts = a.withText(setNameAttr, set.Name), verdicts.or(ofSet)
		}
		if name == "dynset" {
			a = resendableDynset(a)
		}
		exprs = append(exprs, newExpr(name, a))
	}
	return exprs, anonymous, verdicts
}

// setNameAttr is also NFTA_DYNSET_SET_NAME.
const setNameAttr = unix.NFTA_LOOKUP_SET

// resendableDynset corrects the two attributes that the kernel does not accept as it lists them.
func resendableDynset(a attrs) attrs {
	if bytes.Equal(a.at(unix.NFTA_DYNSET_TIMEOUT), make([]byte, 8)) {
		a = a.without(unix.NFTA_DYNSET_TIMEOUT)
	}
	const expressions, hasExpressions = 10, 2 // NFTA_DYNSET_EXPRESSIONS, NFT_DYNSET_F_EXPR
	if a.at(expressions) != nil {
		a = a.withNumber(unix.NFTA_DYNSET_FLAGS, a.number(unix.NFTA_DYNSET_FLAGS)|hasExpressions)
	}
	return a
}

// withOwnObject copies the named limit to which an expression refers.
func (c *copier) withOwnObject(objref attrs) attrs {
	o, err := c.from.object(objref.number(unix.NFTA_OBJREF_IMM_TYPE), objref.text(unix.NFTA_OBJREF_IMM_NAME))
	c.err = cmp.Or(c.err, err)
	o.Name = versioned(o.Name, o.Type, o.Data)
	c.objects[o.Name] = o
	return objref.withText(unix.NFTA_OBJREF_IMM_NAME, o.Name)
}

// copySet copies a set, and returns the effect of its verdicts. Unless a rule looks it up, the copy is empty: the
// elements of a meter change with each client, and concern only the host's own ports.
func (c *copier) copySet(name string, isLookedUp bool) (out nft.RawSet, isAnonymous bool, verdicts effect) {
	declared, err := c.from.set(name)
	c.err = cmp.Or(c.err, err)
	flags := setFlags(declared.number(unix.NFTA_SET_FLAGS))
	declared = declared.only(unix.NFTA_SET_FLAGS, unix.NFTA_SET_KEY_TYPE, unix.NFTA_SET_KEY_LEN,
		unix.NFTA_SET_DATA_TYPE, unix.NFTA_SET_DATA_LEN, unix.NFTA_SET_POLICY, unix.NFTA_SET_DESC, unix.NFTA_SET_TIMEOUT,
		unix.NFTA_SET_GC_INTERVAL, unix.NFTA_SET_USERDATA, setExpr, setExpressions)
	isVerdictMap := declared.number(unix.NFTA_SET_DATA_TYPE) == unix.NFT_DATA_VERDICT
	if !isVerdictMap && !flags.has(unix.NFT_SET_ANONYMOUS|unix.NFT_SET_CONSTANT) {
		return nft.RawSet{Name: c.copyList(name, declared, isLookedUp)}, false, effect{}
	}
	out = nft.RawSet{Name: name, Attrs: declared}
	if isLookedUp {
		elems := slices.Clone(c.readAsRules(name))
		for i, e := range elems {
			if v := attrs(e.data).verdict(unix.NFTA_SET_ELEM_DATA); v != nil {
				copied, ofVerdict := c.copyVerdict(*v)
				elems[i].data, verdicts = string(attrs{}.withVerdict(unix.NFTA_SET_ELEM_DATA, copied)), verdicts.or(ofVerdict)
			}
			elems[i].left = 0 // a poll finds that it has expired
		}
		out.Elems = flags.encode(elems)
	}
	isAnonymous = flags.has(unix.NFT_SET_ANONYMOUS)
	if !isAnonymous {
		out.Name = versioned(name, out.Attrs, out.Elems)
		c.fixedSets[out.Name] = out
	}
	return out, isAnonymous, verdicts
}

// readAsRules returns the elements of a set on which the copied rules themselves depend.
func (c *copier) readAsRules(name string) []element {
	declared, setErr := c.from.set(name)
	elems, err := c.from.elements(name)
	c.err = cmp.Or(c.err, setErr, err)
	c.setsInRules[name] = true
	c.changesSilently = c.changesSilently || setFlags(declared.number(unix.NFTA_SET_FLAGS)).has(unix.NFT_SET_TIMEOUT|unix.NFT_SET_EVAL)
	return elems
}

// copyList adds the list for a set of nftables to the copy, and returns its name.
func (c *copier) copyList(name string, declared attrs, isLookedUp bool) string {
	flags := setFlags(declared.number(unix.NFTA_SET_FLAGS))
	desc := declared.at(unix.NFTA_SET_DESC)
	size := desc.number(unix.NFTA_SET_DESC_SIZE)
	if size > 0 {
		declared = declared.with(unix.NFTA_SET_DESC, desc.withNumber(unix.NFTA_SET_DESC_SIZE, doubled(int(size))))
	}
	var source listSource
	if isLookedUp {
		// The kernel gives a size to each set that a rule adds to, also without the flag dynamic.
		source = nftSource{setID{c.from.id, name}, flags, flags.has(unix.NFT_SET_EVAL) || size > 0 && !flags.has(unix.NFT_SET_INTERVAL)}
	}
	return c.addList(name, declared, source, nil)
}

// doubled returns the size for the copy of a set. It has room for the elements that the copied rules add.
func doubled(size int) uint32 { return uint32(min(2*int64(size), math.MaxInt32)) }

// listCopy is a set of the gate whose elements are not part of the rules.
type listCopy struct {
	declared attrs
	source   listSource // nil if no rule looks it up
}

// addList adds a list to the copy, and returns its name. That also changes with layout, which may be nil.
func (c *copier) addList(name string, declared attrs, source listSource, layout any) string {
	name = versioned(name, declared, fmt.Sprint(layout))
	c.lists[name] = listCopy{declared, cmp.Or(c.lists[name].source, source)}
	return name
}

// withOwnNames returns a chain whose name stands for its rules. The names of its anonymous sets begin with that name,
// because those must be unique in the table, too.
func withOwnNames(c nft.RawChain) nft.RawChain {
	c.Name = versioned(c.Name, fmt.Sprint(c.Base), c.Rules)
	for _, r := range c.Rules {
		for i, set := range r.Sets {
			r.Sets[i].Name = c.Name + "." + set.Name
			for k, e := range r.Exprs {
				if name := exprName(e); (name == "lookup" || name == "dynset") && exprData(e).text(setNameAttr) == set.Name {
					r.Exprs[k] = newExpr(name, exprData(e).withText(setNameAttr, r.Sets[i].Name))
				}
			}
		}
	}
	return c
}
