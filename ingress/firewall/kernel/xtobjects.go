package kernel

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// Some extensions of iptables refer to an object that the kernel keeps while any rule uses it. This file gives their
// copies objects of their own.

// ipsetUse is a struct xt_set_info (linux/netfilter/xt_set.h).
type ipsetUse struct {
	Index      uint16
	Dimensions byte
	Flags      byte // bit 0 negates; for the others, see ipsetLayout.fields
}

const noIPSet = math.MaxUint16

// useIPSet adds the list for an ipset to the copy, and returns its name. ok is false if it cannot be copied.
func (c *copier) useIPSet(use ipsetUse, isLookedUp bool) (name string, layout ipsetLayout, ok bool) {
	source, err := c.from.ipset(use.Index)
	if err != nil || !source.layout.covers(use.Dimensions) {
		if !errors.Is(err, errUnsupported) {
			c.err = cmp.Or(c.err, err)
		}
		return "", layout, false
	}
	var from listSource
	if isLookedUp {
		from = source
	}
	return c.addList("ipset."+source.name, source.layout.declaration(), from, source.layout), source.layout, true
}

// copyIPSetMatch returns the copy of `-m set`, or nil if there is none.
func (c *copier) copyIPSetMatch(a attrs) []attrs {
	var info struct {
		Set   ipsetUse
		_     [36]byte
		Flags uint32 // since revision 3
	}
	_, _ = binary.Decode(slices.Concat(a.at(unix.NFTA_MATCH_INFO), make([]byte, 64)), binary.NativeEndian, &info)
	const matchesCounters, returnsNoMatch = 1 << 5, 1 << 7
	if a.number(unix.NFTA_MATCH_REV) == 0 || info.Flags&(matchesCounters|returnsNoMatch) != 0 || info.Set.Flags&returnsNoMatch != 0 {
		return nil
	}
	name, layout, ok := c.useIPSet(info.Set, true)
	isNegated := info.Set.Flags&1 != 0
	// A packet from a tunnel has no MAC. It is not in the ipset, but nftables would skip the rule.
	if !ok || isNegated && slices.Contains(layout.dims[:], dimMAC) {
		return nil
	}
	lookup := &expr.Lookup{SourceRegister: keyRegister, SetName: name, Invert: isNegated}
	return marshal(c.from.id.Family, append(layout.loadKey(info.Set.Flags), lookup)...)
}

// ownEntryTimeout limits an entry that the copy of `-j SET` adds, because the administrator cannot delete it.
const ownEntryTimeout = time.Hour

// copyIPSetTarget returns the copy of `-j SET`. It changes only the gate's set, and none with ranges.
func (c *copier) copyIPSetTarget(a attrs) (out []attrs) {
	var info struct {
		Add, Delete, Map ipsetUse
		Flags, Timeout   uint32
	}
	const revision = 3 // since Linux 3.18
	_, err := binary.Decode(a.at(unix.NFTA_TARGET_INFO), binary.NativeEndian, &info)
	if err != nil || a.number(unix.NFTA_TARGET_REV) != revision {
		return nil
	}
	change := func(use ipsetUse, operation uint32) {
		if use.Index == noIPSet {
			return
		}
		name, layout, ok := c.useIPSet(use, false)
		if !ok || layout.hasRanges {
			return
		}
		if info.Timeout != math.MaxUint32 {
			layout.timeout = time.Duration(info.Timeout) * time.Second
		}
		dynset := &expr.Dynset{SrcRegKey: keyRegister, SetName: name, Operation: operation, Timeout: cmp.Or(layout.timeout, ownEntryTimeout)}
		out = append(out, marshal(c.from.id.Family, append(layout.loadKey(use.Flags), dynset)...)...)
	}
	const renewsTimeout, opDelete = 1, 2 // IPSET_FLAG_EXIST, NFT_DYNSET_OP_DELETE
	if info.Flags&renewsTimeout != 0 {
		change(info.Add, unix.NFT_DYNSET_OP_UPDATE)
	} else {
		change(info.Add, unix.NFT_DYNSET_OP_ADD)
	}
	change(info.Delete, opDelete)
	return out
}

// withOwnHashlimit renames the table of `-m hashlimit`. A table keeps the rate with which it was created. So the name
// includes the rate, and a copy with the original's name would keep a reload from changing that.
func withOwnHashlimit(a attrs) attrs {
	info := bytes.Clone(a.at(unix.NFTA_MATCH_INFO))
	name := make([]byte, unix.IFNAMSIZ) // each revision begins with a name of at least this size
	copy(name, "swarm"+digest(info))
	copy(info, name)
	return a.with(unix.NFTA_MATCH_INFO, info)
}

// marshal encodes expressions that have no field which could be invalid.
func marshal(family nft.Family, exprs ...expr.Any) (out []attrs) {
	for _, e := range exprs {
		if b, err := expr.Marshal(byte(family), e); err == nil {
			out = append(out, b)
		}
	}
	return out
}
