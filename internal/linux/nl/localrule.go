package nl

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// SetLocalRule restricts the rule for the table of local addresses, which comes first, to packets without any of
// these bits in their mark. With 0, the rule applies to all packets, which is the kernel's default. The rule has the
// kernel's priority and protocol, so that a flush of all rules does not delete it.
func (c *Conn) SetLocalRule(v6 bool, without uint32) (changes int, err error) {
	family := netlink.FAMILY_V4
	if v6 {
		family = netlink.FAMILY_V6
	}
	_ = c.h.SetStrictCheck(false) // see Rules
	defer func() { _ = c.h.SetStrictCheck(true) }()
	all, err := dump("rules", func() ([]netlink.Rule, error) { return c.h.RuleList(family) })
	if err != nil {
		return 0, err
	}
	there := false
	var others []netlink.Rule
	for _, r := range all {
		if r.Priority > 0 || r.Table != unix.RT_TABLE_LOCAL {
			continue
		}
		if mask := r.Mask; mask == nil && without == 0 || mask != nil && *mask == without && r.Mark == 0 {
			there = true
		} else {
			others = append(others, r)
		}
	}
	rule := func(mask *uint32) *netlink.Rule {
		r := netlink.NewRule()
		r.Family, r.Priority, r.Table, r.Protocol, r.Mask = family, 0, unix.RT_TABLE_LOCAL, unix.RTPROT_KERNEL, mask
		return r
	}
	if !there {
		want := rule(nil)
		if without != 0 {
			want.Mask = &without
		}
		changes++
		if err := c.adding(func() error { return c.h.RuleAdd(want) }, "rule pref 0 fwmark 0/%#x lookup local", without); err != nil && !errors.Is(err, unix.EEXIST) {
			return 0, fmt.Errorf("cannot add the rule for local addresses: %w", err)
		}
	}
	for _, r := range others {
		changes++
		if err := c.removing(func() error { return c.h.RuleDel(rule(r.Mask)) }, "rule pref 0 lookup local"); err != nil && !absent(err) {
			return changes, fmt.Errorf("cannot remove the rule for local addresses: %w", err)
		}
	}
	return changes, nil
}
