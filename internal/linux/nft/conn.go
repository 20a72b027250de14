package nft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// Conn is an nfnetlink connection in one network namespace. Only one goroutine may use it at a time.
type Conn struct {
	c *netlink.Conn
	// limit is the maximum size of a transaction in octets.
	limit int
	// cookie identifies the namespace permanently, unlike its path. It is 0 on kernels before 5.14.
	cookie uint64
	clocks *Clocks
	// changed is set by the first transaction.
	changed bool
}

// wantBuffer is the requested size of the socket's buffers in octets. It suffices for a transaction with 100,000
// elements.
const wantBuffer = 8 << 20

// Open opens a connection to the namespace.
func Open(ns *netns.Handle) (*Conn, error) { return OpenWith(ns, &Clocks{}) }

// OpenWith opens a connection to the namespace. Memos are valid as long as the clocks. Connections with the same
// clocks know each other's changes.
func OpenWith(ns *netns.Handle, clocks *Clocks) (*Conn, error) {
	return open(netlink.Config{NetNS: ns.FD()}, clocks)
}

// largestDatagram is the size in octets of the largest reply or event.
const largestDatagram = 64 << 10

// OpenReader is like Open, for listing long chains and sets. For each datagram, the kernel walks past all objects that it
// has listed so far. It fills larger ones for a reader with a larger buffer.
func OpenReader(ns *netns.Handle) (*Conn, error) {
	return open(netlink.Config{NetNS: ns.FD(), MessageBufferSize: largestDatagram}, &Clocks{})
}

// OpenHere opens a connection to the namespace of the calling thread. Unlike Open, it also works while /proc is that of
// another pid namespace.
func OpenHere() (*Conn, error) { return open(netlink.Config{}, &Clocks{}) }

func open(cfg netlink.Config, clocks *Clocks) (*Conn, error) {
	nc, err := netlink.Dial(unix.NETLINK_NETFILTER, &cfg)
	if err != nil {
		return nil, fmt.Errorf("cannot open nfnetlink: %w", err)
	}
	c := &Conn{c: nc, limit: 100 << 10, clocks: clocks}
	// Both calls are best effort. Root of a user namespace only gets net.core.wmem_max. Transactions are split to
	// fit.
	_ = nc.SetReadBuffer(wantBuffer)
	_ = nc.SetWriteBuffer(wantBuffer)
	if n, err := nc.WriteBuffer(); err == nil {
		c.limit = max(n-4096, 32<<10)
	}
	raw, err := nc.SyscallConn()
	if err != nil {
		nc.Close()
		return nil, fmt.Errorf("cannot open nfnetlink: %w", err)
	}
	_ = raw.Control(func(fd uintptr) { // 0 if the kernel does not support it
		c.cookie, _ = unix.GetsockoptUint64(int(fd), unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
	})
	return c, nil
}

// Close closes the connection. After a transaction, the kernel frees the replaced objects first, which takes an RCU
// grace period. So this happens in the background.
func (c *Conn) Close() error {
	if !c.changed {
		return c.c.Close()
	}
	go c.c.Close()
	return nil
}

func (m message) netlink() netlink.Message {
	return netlink.Message{Header: netlink.Header{Type: netlink.HeaderType(m.typ), Flags: netlink.HeaderFlags(m.flags)}, Data: m.body}
}

// ask sends one request and calls fn with the attributes of each reply.
func (c *Conn) ask(typ, flags uint16, family Family, fn func(body []byte), attrs ...[]byte) error {
	replies, err := c.c.Execute(newMessage(typ, flags, family, attrs...).netlink())
	if err != nil {
		return err
	}
	for _, r := range replies {
		if len(r.Data) >= 4 && r.Header.Type != netlink.Error && r.Header.Type != netlink.Done {
			fn(r.Data[4:])
		}
	}
	return nil
}

// Generation returns the number of transactions in the namespace.
func (c *Conn) Generation() (gen uint32, err error) {
	err = c.ask(unix.NFT_MSG_GETGEN, 0, 0, func(body []byte) {
		nl.EachAttr(body, func(typ uint16, data []byte) {
			if typ == unix.NFTA_GEN_ID && len(data) == 4 {
				gen = binary.BigEndian.Uint32(data)
			}
		})
	})
	if err != nil {
		return 0, fmt.Errorf("cannot ask nftables: %w", err)
	}
	return gen, nil
}

// errMoved means that another program's transaction came between observing and changing.
var errMoved = errors.New("the tables were changed meanwhile")

// commit applies units in as few transactions as possible. It fails with errMoved if the generation is no longer gen.
// It returns the new generation.
func (c *Conn) commit(gen uint32, list []unit) (uint32, error) {
	for len(list) > 0 {
		n := c.unitsThatFit(list)
		if err := c.transact(gen, list[:n]); err != nil {
			return gen, err
		}
		list = list[n:]
		gen++
		if gen == 0 { // 0 is never a valid generation
			gen = 1
		}
	}
	return gen, nil
}

// unitsThatFit returns the number of units for the next transaction, which is at least 1.
func (c *Conn) unitsThatFit(list []unit) (n int) {
	for size := 0; n < len(list); n++ {
		for _, m := range list[n] {
			size += len(m.body) + unix.NLMSG_HDRLEN + 4
		}
		if n > 0 && size > c.limit {
			break
		}
	}
	return n
}

// anyGeneration lets a transaction succeed whatever other programs have changed.
const anyGeneration = 0

func (c *Conn) transact(gen uint32, list []unit) error {
	edge := func(typ uint16, attrs ...[]byte) netlink.Message {
		body := []byte{0, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES} // res_id is the subsystem, big-endian
		for _, a := range attrs {
			body = append(body, a...)
		}
		return netlink.Message{Header: netlink.Header{Type: netlink.HeaderType(typ), Flags: netlink.Request}, Data: body}
	}
	msgs := []netlink.Message{edge(unix.NFNL_MSG_BATCH_BEGIN, num(unix.NFNL_BATCH_GENID, gen))}
	for _, u := range list {
		for _, m := range u {
			msgs = append(msgs, m.netlink())
		}
	}
	if len(msgs) == 1 {
		return nil
	}
	msgs[len(msgs)-1].Header.Flags |= netlink.Acknowledge
	last := len(msgs) - 1
	msgs = append(msgs, edge(unix.NFNL_MSG_BATCH_END))
	c.changed = true
	sent, err := c.c.SendMessages(msgs)
	if err != nil {
		return fmt.Errorf("cannot send %d changes: %w", len(msgs)-2, err)
	}
	// refused adds the refused object to an error.
	refused := func(err error) error {
		var op *netlink.OpError
		if errors.As(err, &op) && op.Sequence != 0 {
			if i := slices.IndexFunc(sent, func(m netlink.Message) bool { return m.Header.Sequence == op.Sequence }); i > 0 {
				return fmt.Errorf("the kernel refuses %s: %w", subject(list, i-1), op.Err)
			}
		}
		return err
	}
	for {
		replies, err := c.c.Receive() // an error of any message undoes the whole transaction
		switch {
		case errors.Is(err, unix.ERESTART):
			return errMoved
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.EOPNOTSUPP):
			return fmt.Errorf("%w: this kernel's nftables lacks an expression (nat, fib, numgen, ct) or a table's object is gone", refused(err))
		case errors.Is(err, unix.EPERM):
			return fmt.Errorf("%w: another program owns the table (`nft list ruleset` names it), "+
				"or the daemon is not the host's root", refused(err))
		case err != nil:
			return refused(err)
		}
		for _, r := range replies {
			if r.Header.Type == netlink.Error && r.Header.Sequence == sent[last].Header.Sequence {
				return nil
			}
		}
	}
}

// With calls fn with a connection to the namespace at path. An empty path means the caller's own.
func With(path string, clocks *Clocks, fn func(*Conn) error) error {
	ns, err := netns.OpenOrCurrent(path)
	if err != nil {
		return err
	}
	defer ns.Close()
	c, err := OpenWith(ns, clocks)
	if err != nil {
		return err
	}
	defer c.Close()
	return fn(c)
}

// WithKept is like With, for a namespace that survives the daemon. See Clocks.With.
func WithKept(path string, clocks *Clocks, fn func(*Conn) error) error {
	ns, err := netns.OpenOrCurrent(path)
	if err != nil {
		return err
	}
	defer ns.Close()
	return clocks.With(ns, fn)
}

// WritesHeaders reports whether rules may change the headers of packets. Recent kernels forbid it in a user namespace.
var WritesHeaders = sync.OnceValue(func() bool {
	flip := Chain{Name: "flip", Rules: []Rule{R(INet, FlipSaddr(false, 1))}}
	return !errors.Is(Try(Table{Family: INet, Name: "probe", Chains: []Chain{flip}}), fs.ErrPermission)
})

// Try returns an error if the kernel refuses a table. It uses a namespace of its own.
func Try(t Table) error {
	ns, err := netns.New()
	if err != nil {
		return err
	}
	defer ns.Close()
	return With(ns.Path(), &Clocks{}, func(c *Conn) error {
		_, err := c.Ensure(context.Background(), &Memo{}, t)
		return err
	})
}
