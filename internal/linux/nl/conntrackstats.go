package nl

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"
)

// FlowDrops has the kernel's counters of a namespace's conntrack.
type FlowDrops struct {
	// Dropped is the counter drop: packets that got no entry.
	Dropped uint64
	// Clashed is the counter insert_failed. It includes the drops of packets that have lost a race for the same entry.
	Clashed uint64
}

// ForLackOfRoom returns the drops that no race explains.
func (d FlowDrops) ForLackOfRoom() uint64 { return d.Dropped - min(d.Dropped, d.Clashed) }

// FlowDrops returns the sums over all processors. Some kernels have no /proc/net/stat/nf_conntrack, so it asks netlink.
func (c *Conn) FlowDrops() (sum FlowDrops, err error) {
	const ( // linux/netfilter/nfnetlink_conntrack.h
		getStatsOfCPUs     = unix.NFNL_SUBSYS_CTNETLINK<<8 | 4
		insertFailed, drop = 9, 10
	)
	r, err := openRaw(c.ns, unix.NETLINK_NETFILTER)
	if err != nil {
		return sum, fmt.Errorf("cannot open conntrack: %w", err)
	}
	defer func() { go r.close() }() // see DeleteFlows
	msg := make([]byte, unix.NLMSG_HDRLEN+sizeofNfgenmsg)
	putHeader(msg, getStatsOfCPUs, unix.NLM_F_REQUEST|unix.NLM_F_DUMP, 1)
	if err := r.send(msg); err != nil {
		return sum, err
	}
	err = r.receive(func(a answer) (bool, error) {
		if a.typ == unix.NLMSG_DONE || a.typ == unix.NLMSG_ERROR {
			if e := a.errno(); e != 0 {
				return true, fmt.Errorf("cannot read the counters of conntrack: %w", e)
			}
			return true, nil
		}
		EachAttr(a.body[sizeofNfgenmsg:], func(typ uint16, data []byte) {
			switch typ {
			case drop:
				sum.Dropped += uint64(binary.BigEndian.Uint32(data))
			case insertFailed:
				sum.Clashed += uint64(binary.BigEndian.Uint32(data))
			}
		})
		return false, nil
	})
	return sum, err
}
