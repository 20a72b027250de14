package nft

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Family is the protocol family of a table (linux/netfilter.h).
type Family uint8

const (
	INet   Family = 1
	IPv4   Family = 2
	ARP    Family = 3
	Bridge Family = 7
	IPv6   Family = 10
)

func (f Family) String() string {
	return map[Family]string{INet: "inet", IPv4: "ip", ARP: "arp", Bridge: "bridge", IPv6: "ip6"}[f]
}

// Table is a complete table.
type Table struct {
	Family Family
	Name   string
	Sets   []Set
	Chains []Chain
	// Dormant is set if the kernel ignores all chains of an observed table. Our tables are never dormant.
	Dormant bool
	// Absent is set if a desired table must not exist.
	Absent bool
}

// Set is a set or a map. In a verdict map, the data of an element is the name of the chain to jump to.
type Set struct {
	Name    string
	Key     Type
	Data    Type // of a map; zero for a set
	Verdict bool // whether it is a verdict map
	// HostOrder means that the data is a number in the host's byte order. Only nft(8) needs this, to list it.
	HostOrder bool
	// Timeout is the time after which the kernel removes a new element of a set, or 0. It is not observed.
	Timeout time.Duration
	// Dynamic is the capacity of a set that rules fill, or 0. Such a set needs a Timeout. Its elements are not
	// observed, and so they are no difference.
	Dynamic uint32
	// size is the capacity of a set from Sized, or 0.
	size uint32
	// typeOf has the observed sources.
	typeOf string
	// Elems has the data by key. Both have the kernel's register format: each field is padded to a multiple of 4
	// octets.
	Elems map[string]string
}

// Sized returns the set with a fixed capacity, for which the kernel takes a faster hash table. It must have all its
// elements. The capacity cannot be changed, so it is a part of the name, and a set that outgrows it is replaced. It
// also holds the old and the new elements of a transaction together.
func (s Set) Sized() Set {
	s.size = 256
	for int(s.size) < 2*len(s.Elems) {
		s.size *= 4
	}
	s.Name = fmt.Sprintf("%s_%d", s.Name, s.size)
	return s
}

// Type is the type of a key or of data. The kernel checks Len, the length in octets. nft(8) uses Magic to display it.
type Type struct {
	Magic uint32
	Len   uint32
	// source is an expression of that type, as nft(8) encodes it. unnamed means that nft(8) has no name for the type
	// and needs the expression.
	source  string
	unnamed bool
}

// Types of our keys and data. The numbers are those of nft(8) (nftables' include/datatype.h).
var (
	TypeZone   = Type{4, 2, sourceZone, true}
	TypeNumber = Type{4, 4, sourceNumber, true} // `numgen`
	TypeIPv4   = Type{7, 4, sourceIPv4, false}
	TypeIPv6   = Type{8, 16, sourceIPv6, false}
	TypeEther  = Type{9, 6, sourceEther, false}
	TypeProto  = Type{12, 1, sourceProto, false}
	TypePort   = Type{13, 2, sourceTCPPort, false}
	TypeMark   = Type{19, 4, sourceMark, false}
	TypeIface  = Type{41, 16, sourceIface, false}

	// These equal TypePort. But a map from random numbers to ports must specify the protocol (see Set.sources).
	TypeTCPPort  = Type{13, 2, sourceTCPPort, false}
	TypeUDPPort  = Type{13, 2, sourceUDPPort, false}
	TypeSCTPPort = Type{13, 2, sourceSCTPPort, false}
)

// Concat returns the type of a concatenation. nft(8) uses six bits for each field, and each field occupies whole
// registers of 4 octets.
func Concat(types ...Type) Type {
	var out Type
	for _, t := range types {
		out.Magic = out.Magic<<6 | t.Magic
		out.Len += (t.Len + 3) &^ 3
		out.unnamed = out.unnamed || t.unnamed
	}
	out.source = sourceConcat(types)
	return out
}

// Chain is a chain. Without Base, it is only reached by jumps.
type Chain struct {
	Name  string
	Base  *Base
	Rules []Rule
}

// Base connects a chain to a hook. Our chains have the policy accept.
type Base struct {
	Type     string // "filter", "nat"
	Hook     uint32 // NF_INET_* or NF_BR_*
	Priority int32
	Drops    bool // the observed policy
}

// Rule is a rule. ID is a digest of its content. An observed rule only has an ID.
type Rule struct {
	ID    string
	Exprs [][]byte // marshalled expressions
}

// NewRule returns a rule with the expressions.
func NewRule(exprs ...[]byte) Rule {
	h := sha256.New()
	for _, e := range exprs {
		fmt.Fprintf(h, "%d ", len(e))
		h.Write(e)
	}
	return Rule{ID: hex.EncodeToString(h.Sum(nil)[:10]), Exprs: exprs}
}

// digest returns a digest of the tables.
func digest(tables []Table) [32]byte {
	h := sha256.New()
	for _, t := range tables {
		fmt.Fprintf(h, "table %d %q %t\n", t.Family, t.Name, t.Absent)
		for _, c := range t.Chains {
			fmt.Fprintf(h, "chain %q", c.Name)
			if c.Base != nil {
				fmt.Fprintf(h, " %v", *c.Base)
			}
			for _, r := range c.Rules {
				h.Write([]byte(" " + r.ID))
			}
		}
		for _, s := range t.Sets {
			fmt.Fprintf(h, "\nset %q %v %v %v", s.Name, s.Key, s.Data, s.Verdict)
			for _, k := range slices.Sorted(maps.Keys(s.Elems)) {
				fmt.Fprintf(h, "%d:%s%d:%s", len(k), k, len(s.Elems[k]), s.Elems[k])
			}
		}
	}
	return [32]byte(h.Sum(nil))
}

// String returns the table as text: chains with the digests of their rules, and sets with their elements in hex.
func (t Table) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "table %s %s\n", t.Family, t.Name)
	for _, s := range t.Sets {
		for _, k := range slices.Sorted(maps.Keys(s.Elems)) {
			data := fmt.Sprintf("%x", s.Elems[k])
			if s.Verdict {
				data = "goto " + s.Elems[k]
			}
			fmt.Fprintf(&b, "element %s { %x : %s }\n", s.Name, k, data)
		}
	}
	for _, c := range t.Chains {
		for _, r := range c.Rules {
			fmt.Fprintf(&b, "rule %s %s\n", c.Name, r.ID)
		}
	}
	return b.String()
}
