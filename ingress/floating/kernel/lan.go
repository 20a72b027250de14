package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// maxFrame is the number of octets that are read of a frame.
const maxFrame = 128

// Heard is a frame of another host, with the index of its link.
type Heard struct {
	floating.Frame
	Link int
}

// LAN sends and receives the frames about floating addresses. It has a packet socket for each link and EtherType. Only
// one goroutine may use it.
type LAN struct {
	Frames  chan Heard
	ns      string
	sockets map[way]*socket
	readers sync.WaitGroup
}

type way struct {
	link int
	kind uint16 // EtherType
}

type socket struct {
	f   *os.File
	raw syscall.RawConn
	ips []netip.Addr
	way
	to chan<- Heard

	reading sync.Mutex
	buf     [maxFrame]byte
}

// LAN returns a LAN that listens nowhere yet.
func (h Host) LAN() *LAN {
	return &LAN{Frames: make(chan Heard, 1024), ns: h.NS, sockets: map[way]*socket{}}
}

// Listen sets the addresses whose frames are received, by the index of their link.
func (l *LAN) Listen(addrs map[int][]netip.Addr) (err error) {
	want := map[way][]netip.Addr{}
	for link, ips := range addrs {
		for _, ip := range ips {
			for _, w := range []way{{link, etherType(ip, false)}, {link, bareType}} {
				want[w] = append(want[w], ip)
			}
		}
	}
	for w, s := range l.sockets {
		if want[w] == nil {
			delete(l.sockets, w)
			l.readers.Go(func() { s.f.Close() }) // the kernel takes 10 ms or more
		}
	}
	for w, ips := range want {
		if failed := l.listen(w, ips); failed != nil {
			err = fmt.Errorf("cannot listen for ARP and NDP: %w", failed)
		}
	}
	return err
}

func (l *LAN) listen(w way, ips []netip.Addr) error {
	if s := l.sockets[w]; s != nil {
		return s.accept(ips)
	}
	var fd int
	err := netns.Do(l.ns, func() (err error) {
		fd, err = rawfd.OpenPacket(unix.SOCK_RAW)
		return err
	})
	if err != nil {
		return err
	}
	s := &socket{f: os.NewFile(uintptr(fd), "packet"), way: w, to: l.Frames}
	if s.raw, err = s.f.SyscallConn(); err == nil {
		err = errors.Join(s.accept(ips), unix.Bind(fd, w.addr()))
	}
	if err == nil && w.kind == bareType {
		group := unix.PacketMreq{Ifindex: int32(w.link), Type: unix.PACKET_MR_MULTICAST, Alen: uint16(len(bareGroup))}
		copy(group.Address[:], bareGroup[:])
		err = unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &group)
	}
	if err != nil {
		return errors.Join(err, s.f.Close())
	}
	l.sockets[w] = s
	l.readers.Go(func() { _ = s.raw.Read(s.read) })
	return nil
}

func (w way) addr() *unix.SockaddrLinklayer { return rawfd.LinkAddr(w.link, w.kind) }

func (s *socket) accept(ips []netip.Addr) (err error) {
	if slices.Equal(s.ips, ips) {
		return nil
	}
	code := filter(s.kind, ips)
	program := &unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	closed := s.raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, program)
	})
	if err = errors.Join(closed, err); err == nil {
		s.ips = ips
	}
	return err
}

// read passes on the frames that wait in the socket. It returns false, as the callback of a read that goes on.
func (s *socket) read(fd uintptr) bool {
	s.reading.Lock()
	defer s.reading.Unlock()
	for range cap(s.to) { // a flood must not hold up the caller
		n, from, err := unix.Recvfrom(int(fd), s.buf[:], 0)
		if errors.Is(err, unix.ENETDOWN) || errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil {
			break
		}
		ll, _ := from.(*unix.SockaddrLinklayer)
		if f, ok := decode(s.buf[:n]); ok && ll != nil && ll.Pkttype <= unix.PACKET_MULTICAST {
			select {
			case s.to <- Heard{f, s.link}:
			default:
			}
		}
	}
	return false
}

// Take returns all frames that have arrived, including those that no reader has passed on yet. Otherwise a busy
// process would miss the answer to its probe.
func (l *LAN) Take() (heard []Heard) {
	for _, s := range l.sockets {
		_ = s.raw.Control(func(fd uintptr) { s.read(fd) })
	}
	for range len(l.Frames) {
		heard = append(heard, <-l.Frames)
	}
	return heard
}

// Send sends frames about addresses for which it listens. The election copes with lost frames, so errors are ignored.
func (l *LAN) Send(link floating.Link, frames []floating.Frame) {
	for _, f := range frames {
		s := l.sockets[way{link.Index, etherType(f.IP, f.Bare)}]
		if b, err := encode(f, link); s != nil && err == nil {
			_ = s.raw.Control(func(fd uintptr) { _, _ = unix.Write(int(fd), b) })
		}
	}
}

// Close closes the sockets.
func (l *LAN) Close() {
	_ = l.Listen(nil)
	l.readers.Wait()
}

// AwaitBudget waits until the host may ask once for an address. It returns false if ctx ends first.
func (h Host) AwaitBudget(ctx context.Context, ip netip.Addr) bool {
	for ip.Is4() && !h.Budget.Spend(time.Now(), 1, floating.Checking) {
		if !wake.Sleep(ctx, 50*time.Millisecond) {
			return false
		}
	}
	return true
}

// Who returns the MACs of the other hosts that answer for each address, in the order of their answers.
func (h Host) Who(ctx context.Context, v View, link floating.Link, by floating.Kind, ips []netip.Addr,
) (map[netip.Addr][]model.MAC, error) {
	const probes, pause, budgetTimeout = 3, 100 * time.Millisecond, 3 * time.Second
	l := h.LAN()
	defer l.Close()
	if err := l.Listen(map[int][]netip.Addr{link.Index: ips}); err != nil {
		return nil, err
	}
	macs := map[netip.Addr][]model.MAC{}
	limit, cancel := context.WithTimeout(ctx, budgetTimeout)
	defer cancel()
	for range probes {
		for _, ip := range ips {
			if len(macs[ip]) > 0 { // each answer counts against the limit of that host's port
				continue
			}
			if !h.AwaitBudget(limit, ip) {
				return nil, errors.New("its limit of ARP frames is reached: try again")
			}
			l.Send(link, []floating.Frame{{Kind: by, IP: ip, From: link.MAC}})
		}
		if !wake.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
		for _, f := range l.Take() {
			known := v.IsOwn(f.From) || slices.Contains(macs[f.IP], f.From)
			if f.Kind == floating.Answer && slices.Contains(ips, f.IP) && !known {
				macs[f.IP] = append(macs[f.IP], f.From)
			}
		}
	}
	return macs, nil
}
