package nl

import (
	"fmt"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// Generic accesses one generic netlink family in one namespace. It is for large results, and allocates no heap
// objects for them. Only one goroutine may use it at a time.
type Generic struct {
	r      *raw
	family uint16
	seq    uint32
	msg    []byte
}

// OpenGeneric connects in the namespace at path. An empty path means the caller's own. family is the kernel's number
// of the family. most is the size of a read in octets. The kernel allocates that much for each read, so a small size
// is faster for many short lists.
func OpenGeneric(path string, family uint16, most int) (*Generic, error) {
	ns, err := netns.OpenOrCurrent(path)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	r, err := openRaw(ns, unix.NETLINK_GENERIC)
	if err != nil {
		return nil, err
	}
	r.most = min(max(most, leastRead(os.Getpagesize())), len(r.buf))
	return &Generic{r: r, family: family}, nil
}

// leastRead returns the smallest size of a read that loses nothing of a dump. However little the reader asks for, the
// kernel fills datagrams of up to one page or 8 KiB, whichever is less (NLMSG_GOODSIZE in linux/netlink.h).
func leastRead(page int) int { return min(page, 8<<10) }

// Close closes the socket.
func (g *Generic) Close() error { return g.r.close() }

// Dump requests a list and calls fn with the attributes of each item. They are valid until fn returns. attrs select
// the list. If the list changes meanwhile, the error is netlink.ErrDumpInterrupted.
func (g *Generic) Dump(cmd, version uint8, attrs []byte, fn func(attrs []byte)) error {
	g.seq++
	g.msg = append(g.msg[:0], make([]byte, unix.NLMSG_HDRLEN)...)
	g.msg = append(append(g.msg, cmd, version, 0, 0), attrs...)
	putHeader(g.msg, g.family, unix.NLM_F_REQUEST|unix.NLM_F_DUMP, g.seq)
	if err := g.r.send(g.msg); err != nil {
		return fmt.Errorf("cannot ask generic netlink: %w", err)
	}
	var changed error
	err := g.r.receive(func(a answer) (bool, error) {
		if a.seq != g.seq {
			return false, nil
		}
		if a.flags&unix.NLM_F_DUMP_INTR != 0 {
			changed = netlink.ErrDumpInterrupted
		}
		switch {
		case a.typ == unix.NLMSG_DONE || a.typ == unix.NLMSG_ERROR:
			if e := a.errno(); e != 0 {
				return true, e
			}
			return true, changed
		case len(a.body) >= unix.GENL_HDRLEN:
			fn(a.body[unix.GENL_HDRLEN:])
		}
		return false, nil
	})
	return err
}
