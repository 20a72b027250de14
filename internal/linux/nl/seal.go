package nl

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// lastPriority is the last one before the rule of the main table. A new rule follows others of its priority.
const lastPriority = 32765

// SealTunnels looks for rules that route all packets without a mark into a tunnel, as those of wg-quick do. It adds
// rules that deny these packets the default route of the main table. They are not among Rules, so they stay.
func (c *Conn) SealTunnels() error {
	var tunnels []netlink.Rule
	_, err := c.rules(func(r netlink.Rule) bool {
		takesAll := r.Invert && r.Mark != 0 && r.Src == nil && r.Dst == nil
		if takesAll && r.Table > 0 && r.Table != unix.RT_TABLE_MAIN {
			tunnels = append(tunnels, r)
		}
		return false
	})
	for _, t := range tunnels {
		near := netlink.NewRule()
		near.Family = t.Family
		near.Priority = lastPriority
		near.Invert = true
		near.Mark = t.Mark
		near.Mask = t.Mask
		far := *near
		far.Type = unix.FR_ACT_UNREACHABLE
		near.Table = unix.RT_TABLE_MAIN
		near.SuppressPrefixlen = 0
		for _, r := range []*netlink.Rule{near, &far} {
			if err := c.h.RuleAdd(r); err != nil && !errors.Is(err, unix.EEXIST) {
				return fmt.Errorf("cannot add the rule that seals a tunnel: %w", err)
			}
		}
	}
	return err
}
