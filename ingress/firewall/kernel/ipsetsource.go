package kernel

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/swarmnet/swarmnet/internal/linux/ipset"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// ipsetSource is an ipset. The gate copies its entries to a set of nftables, because a rule that used the ipset would keep
// its owner from destroying it. So would a copy among the ipsets, for a script that destroys them all.
type ipsetSource struct {
	name   string
	family nft.Family // of the rules that use it
	layout ipsetLayout

	// These describe the last reading.
	headers     map[string]ipset.Header // of the set, and of its members
	firstExpiry time.Time
}

// readIPSet returns the source for the ipset with an index. The error is errUnsupported if it has no layout.
func readIPSet(ns *netns.Handle, family nft.Family, index uint16) (*ipsetSource, error) {
	conn, err := ipset.Open(ns)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	s := &ipsetSource{family: family}
	s.name, err = conn.Name(index)
	if err != nil {
		return nil, err
	}
	headers, err := s.readHeaders(conn)
	if err != nil {
		return nil, err
	}
	s.layout, err = layoutOf(family, headers)
	return s, err
}

const listOfSets = "list:set"

// readHeaders returns the header of the set and, for a list of sets, those of its members in the source's family.
func (s *ipsetSource) readHeaders(conn *ipset.Conn) (map[string]ipset.Header, error) {
	h, err := conn.Header(s.name)
	headers := map[string]ipset.Header{s.name: h}
	if err != nil || h.Type != listOfSets {
		return headers, err
	}
	var members []string
	if err := conn.EachEntry(s.name, func(e ipset.Entry) { members = append(members, e.Member) }); err != nil {
		return nil, err
	}
	for _, name := range members {
		h, err := conn.Header(name)
		if err != nil {
			return nil, err
		}
		if h.Family == 0 || nft.Family(h.Family) == s.family {
			headers[name] = h
		}
	}
	return headers, nil
}

func (s *ipsetSource) isPolled() bool { return true }

// needsPoll spares a large set most listings, which block some commands of its owner: see ipset.Conn.EachEntry. Its
// header shows all changes but those that keep the number of entries.
func (s *ipsetSource) needsPoll(ns *netns.Handle, last reading) bool {
	const fitInDatagram, share = 500, 3
	entries := 0
	for _, h := range s.headers {
		entries += h.Entries
	}
	switch {
	case entries <= fitInDatagram || time.Since(last.at) > maxPollGap:
		return true
	case !last.hasRested(share):
		return false
	case time.Now().After(s.firstExpiry):
		return true
	}
	conn, err := ipset.Open(ns)
	if err != nil {
		return true // the poll reports it
	}
	defer conn.Close()
	headers, err := s.readHeaders(conn)
	return err != nil || !maps.Equal(headers, s.headers)
}

func (s *ipsetSource) read(ns *netns.Handle) (elems []element, err error) {
	conn, err := ipset.Open(ns)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	s.headers, err = s.readHeaders(conn)
	if err != nil {
		return nil, err
	}
	if layout, _ := layoutOf(s.family, s.headers); layout != s.layout {
		return nil, fmt.Errorf("ipset %s was swapped for another kind: %w", s.name, fs.ErrNotExist)
	}
	began, shortest := time.Now(), forever
	matched := map[string]*addressSet{} // by the other fields of the key
	for name, h := range s.headers {
		if h.Type == listOfSets {
			continue
		}
		hasLoose := false
		elems = slices.Grow(elems, h.Entries)
		err := conn.EachEntry(name, func(e ipset.Entry) {
			shortest, hasLoose = min(shortest, cmp.Or(e.Left, forever)), hasLoose || e.IsLoose
			key, prefix := s.layout.key(e, h.Netmask)
			if !prefix.IsValid() {
				elems = append(elems, element{key: key})
				return
			}
			if matched[key] == nil {
				matched[key] = new(addressSet)
			}
			matched[key].add(prefix, e.NoMatch)
		})
		if hasLoose {
			err = errors.Join(err, fmt.Errorf("ipset %s has an entry with `physdev` or `wildcard`", name))
		}
		if err != nil {
			return nil, err
		}
		for _, addrs := range matched {
			addrs.endMember()
		}
	}
	s.firstExpiry = began.Add(shortest)
	for key, addrs := range matched {
		for r := range addrs.ranges {
			elems = append(elems, s.layout.interval(key, r))
		}
	}
	slices.SortFunc(elems, compareElements)
	return slices.Compact(elems), nil
}

// addressSet collects the addresses that some ipsets of networks match.
type addressSet struct {
	hosts    []netip.Addr // most bans are for one address, and need no merging
	networks netipx.IPSetBuilder
	ofMember []network // of the ipset that is being read
}

// network is a prefix in an ipset, or an exception from a shorter one.
type network struct {
	prefix  netip.Prefix
	noMatch bool
}

func (s *addressSet) add(p netip.Prefix, noMatch bool) {
	if p.IsSingleIP() && !noMatch {
		s.hosts = append(s.hosts, p.Addr())
	} else {
		s.ofMember = append(s.ofMember, network{p, noMatch})
	}
}

// endMember applies the exceptions of an ipset to its own networks. The longest prefix decides.
func (s *addressSet) endMember() {
	slices.SortFunc(s.ofMember, func(a, b network) int { return a.prefix.Bits() - b.prefix.Bits() })
	var b netipx.IPSetBuilder
	for _, n := range s.ofMember {
		if n.noMatch {
			b.RemovePrefix(n.prefix)
		} else {
			b.AddPrefix(n.prefix)
		}
	}
	set, _ := b.IPSet() // all prefixes are valid
	s.networks.AddSet(set)
	s.ofMember = nil
}

// ranges yields ranges that are equal or do not overlap.
func (s *addressSet) ranges(yield func(netipx.IPRange) bool) {
	set, _ := s.networks.IPSet()
	for _, r := range set.Ranges() {
		if !yield(r) {
			return
		}
	}
	for _, a := range s.hosts {
		if !set.Contains(a) && !yield(netipx.IPRangeFrom(a, a)) {
			return
		}
	}
}
