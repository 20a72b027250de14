package nl

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Flow is a conntrack entry: the original source and destination, and the addresses of the replies.
type Flow struct {
	Proto              uint8 // protocol number of the IP header
	Src, Dst           netip.AddrPort
	ReplySrc, ReplyDst netip.AddrPort
	Mark               uint32
	// Replied reports whether there was a packet in the other direction.
	Replied bool
	// Established and Closed report whether a TCP connection is open in both directions, or has ended.
	Established, Closed bool
	// Left is the time until the entry expires, in whole seconds.
	Left time.Duration
}

// Translated reports whether the destination was translated.
func (f Flow) Translated() bool { return f.ReplySrc != f.Dst }

// CountFlows returns the number of entries in the namespace, and the limit for each namespace. Both are 0 if the kernel
// has not loaded conntrack.
func (c *Conn) CountFlows() (entries, limit int) {
	read := func(key string) int {
		v, _ := c.GetSysctl("net/netfilter/" + key)
		n, _ := strconv.Atoi(v)
		return n
	}
	return read("nf_conntrack_count"), read("nf_conntrack_max")
}

// DeleteFlows deletes the entries of both families for which match returns true, and returns their number. It reads
// all entries of the namespace. For this the kernel walks the table of the whole host, which takes about 10 ms. So it
// should not be called in every pass.
func (c *Conn) DeleteFlows(match func(Flow) bool) (int, error) {
	if n, err := c.GetSysctl("net/netfilter/nf_conntrack_count"); err == nil && n == "0" {
		return 0, nil
	}
	r, err := openRaw(c.ns, unix.NETLINK_NETFILTER)
	if err != nil {
		return 0, fmt.Errorf("cannot open conntrack: %w", err)
	}
	defer func() { go r.close() }() // closing may wait for an nftables transaction; package nft does the same
	for try := 0; ; try++ {
		found, err := r.dumpFlows(match)
		if errors.Is(err, netlink.ErrDumpInterrupted) && try < 5 {
			continue
		}
		n := 0
		for _, entry := range found {
			gone, derr := r.deleteFlow(entry)
			if gone {
				n++
			}
			err = errors.Join(err, derr)
		}
		// Without conntrack in the kernel, there are no entries.
		if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EOPNOTSUPP) && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return n, fmt.Errorf("cannot delete conntrack entries: %w", err)
		}
		return n, nil
	}
}

// Messages and attributes of ctnetlink (linux/netfilter/nfnetlink_conntrack.h).
const (
	ctGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	ctDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2

	sizeofNfgenmsg = 4 // linux/netfilter/nfnetlink.h

	ctaTupleOrig, ctaTupleReply, ctaStatus, ctaMark = 1, 2, 3, 8
	ctaTimeout, ctaID, ctaZone                      = 7, 12, 18
	ctaTupleIP, ctaTupleProto                       = 1, 2
	ctaSrc4, ctaDst4, ctaSrc6, ctaDst6              = 1, 2, 3, 4
	ctaProtoNum, ctaSrcPort, ctaDstPort             = 1, 2, 3
	ctaProtoInfo, ctaTCP, ctaTCPState               = 4, 1, 1

	tcpEstablished, tcpTimeWait, tcpClose = 3, 7, 8 // linux/netfilter/nf_conntrack_tcp.h

	seenReply = 2 // IPS_SEEN_REPLY in linux/netfilter/nf_conntrack_common.h
)

// EachFlow calls fn for each entry, perhaps more than once.
func (c *Conn) EachFlow(fn func(Flow)) error {
	_, err := c.DeleteFlows(func(f Flow) bool { fn(f); return false })
	return err
}

// dumpFlows returns the messages about matching entries, each with struct nfgenmsg and attributes.
func (r *raw) dumpFlows(match func(Flow) bool) (found [][]byte, err error) {
	const seq = 1
	msg := make([]byte, unix.NLMSG_HDRLEN+sizeofNfgenmsg) // for all families
	putHeader(msg, ctGet, unix.NLM_F_REQUEST|unix.NLM_F_DUMP, seq)
	if err := r.send(msg); err != nil {
		return nil, err
	}
	interrupted := false
	err = r.receive(func(a answer) (bool, error) {
		if a.seq != seq {
			return false, nil
		}
		interrupted = interrupted || a.flags&unix.NLM_F_DUMP_INTR != 0
		switch {
		case a.typ == unix.NLMSG_DONE || a.typ == unix.NLMSG_ERROR:
			if e := a.errno(); e != 0 {
				return true, e
			}
			return true, nil
		case len(a.body) > sizeofNfgenmsg:
			if match(parseFlow(a.body[sizeofNfgenmsg:])) {
				found = append(found, append([]byte(nil), a.body...))
			}
		}
		return false, nil
	})
	if err == nil && interrupted {
		err = netlink.ErrDumpInterrupted
	}
	return found, err
}

// flowName returns the attributes that identify an entry for its deletion: its id and the reply tuple, but not the
// original tuple. The client may have reconnected from the same port meanwhile and reached another task. The new
// entry has the same original tuple. It may also have the same id, because the kernel derives the id from the entry's
// memory address (nf_ct_get_id in net/netfilter/nf_conntrack_core.c).
func flowName(body []byte) []byte {
	out := append([]byte(nil), body[:sizeofNfgenmsg]...)
	EachAttr(body[sizeofNfgenmsg:], func(typ uint16, data []byte) {
		switch typ {
		case ctaTupleReply:
			out = AppendAttr(out, typ|unix.NLA_F_NESTED, data)
		case ctaZone, ctaID:
			out = AppendAttr(out, typ, data)
		}
	})
	return out
}

// deleteFlow deletes a dumped entry. gone is false if it no longer existed.
func (r *raw) deleteFlow(body []byte) (gone bool, err error) {
	const seq = 2
	msg := append(make([]byte, unix.NLMSG_HDRLEN), flowName(body)...)
	putHeader(msg, ctDelete, unix.NLM_F_REQUEST|unix.NLM_F_ACK, seq)
	if err := r.send(msg); err != nil {
		return false, err
	}
	err = r.receive(func(a answer) (bool, error) {
		if a.seq != seq || a.typ != unix.NLMSG_ERROR {
			return false, nil
		}
		switch e := a.errno(); e {
		case 0:
			gone = true
		case unix.ENOENT:
		default:
			return true, e
		}
		return true, nil
	})
	return gone, err
}

func parseFlow(b []byte) (f Flow) {
	EachAttr(b, func(typ uint16, data []byte) {
		switch {
		case typ == ctaTupleOrig:
			f.Src, f.Dst, f.Proto = parseTuple(data)
		case typ == ctaTupleReply:
			f.ReplySrc, f.ReplyDst, _ = parseTuple(data)
		case typ == ctaStatus && len(data) == 4:
			f.Replied = binary.BigEndian.Uint32(data)&seenReply != 0
		case typ == ctaTimeout && len(data) == 4:
			f.Left = time.Duration(binary.BigEndian.Uint32(data)) * time.Second
		case typ == ctaProtoInfo:
			state := Nested(data, ctaTCP, ctaTCPState)
			f.Established = len(state) == 1 && state[0] == tcpEstablished
			f.Closed = len(state) == 1 && (state[0] == tcpTimeWait || state[0] == tcpClose)
		case typ == ctaMark && len(data) == 4:
			f.Mark = binary.BigEndian.Uint32(data)
		}
	})
	return f
}

func parseTuple(b []byte) (src, dst netip.AddrPort, proto uint8) {
	var from, to netip.Addr
	var sport, dport uint16
	EachAttr(b, func(typ uint16, data []byte) {
		EachAttr(data, func(inner uint16, data []byte) {
			switch {
			case typ == ctaTupleIP && (inner == ctaSrc4 || inner == ctaSrc6):
				from, _ = netip.AddrFromSlice(data)
			case typ == ctaTupleIP && (inner == ctaDst4 || inner == ctaDst6):
				to, _ = netip.AddrFromSlice(data)
			case typ == ctaTupleProto && inner == ctaProtoNum && len(data) > 0:
				proto = data[0]
			case typ == ctaTupleProto && inner == ctaSrcPort && len(data) == 2:
				sport = binary.BigEndian.Uint16(data)
			case typ == ctaTupleProto && inner == ctaDstPort && len(data) == 2:
				dport = binary.BigEndian.Uint16(data)
			}
		})
	})
	return netip.AddrPortFrom(from, sport), netip.AddrPortFrom(to, dport), proto
}
