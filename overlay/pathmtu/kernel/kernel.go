// Package kernel sends the packets of package pathmtu. These are VXLAN packets of given sizes. The package builds
// them itself, so that the MTU of a device does not limit them. They take the same path and pass the same firewalls
// as those of the kernel. The kernel of the other node replies, so its daemon need not run.
package kernel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

// A size counts as lost if there is no reply to any of tries packets, sent at intervals of pause. Late replies count.
const (
	tries = 5
	pause = 400 * time.Millisecond
)

// triesNow returns tries, or more while this process runs late. A read after its deadline ignores waiting replies.
func triesNow() int { return tries + int(lag.Grace()/pause) }

// triesFor returns triesNow, and more for the slow lines between this node and a peer.
func (p Prober) triesFor(to pathmtu.Peer) int {
	return triesNow() + int((p.Self.RoundTrip+to.RoundTrip+pause-1)/pause)
}

// Prober sends packets from one node.
type Prober struct {
	HostNS string // path of the host's namespace; empty: the caller's
	Fabric string // path of the fabric's namespace
	Self   pathmtu.Peer
	Port   uint16        // UDP port of VXLAN
	VNI    model.VNI     // VNI of the ingress network
	Pause  time.Duration // time between two packets of a size; 0: 400 ms
	// Crypt is the path of the tunnel's namespace. If it is set, the packets take the ingress network's twin.
	Crypt string
	// TunnelPort is the UDP port of WireGuard. Without it, Search misses narrow links that fragment its packets.
	TunnelPort uint16
}

// Search returns the MTU of the host's route to a peer, and the largest size that arrives there, in octets of the
// outer IP packet. last is the previous result, or 0. If there is no reply to any packet, the error is
// pathmtu.ErrSilent.
func (p Prober) Search(ctx context.Context, to pathmtu.Peer, last int) (route, size int, err error) {
	w, err := p.open(to)
	if err != nil {
		return 0, 0, fmt.Errorf("probe the way to %s: %w", to.VTEP, err)
	}
	defer w.close()
	defer context.AfterFunc(ctx, w.close)()
	if route, err = w.route(); err != nil {
		return 0, 0, fmt.Errorf("probe the way to %s: %w", to.VTEP, err)
	}
	outer := 0 // octets around the packets that are sent
	if p.Crypt != "" {
		outer = model.WireGuardOverhead(to.VTEP)
	}
	last = max(last-outer, 0)
	outside := p.probeOuter(to)
	defer outside.close()
	most := route
	known := outside.limit(route + outer)
	if known < route+outer { // WireGuard pads its packets, and fragments would make the result a matter of luck
		most = model.TunnelMTU(to.VTEP, known)
	}
	size, err = pathmtu.Search(most, last, func(sizes []int) (int, error) { return w.answered(ctx, sizes) })
	if err != nil && !errors.Is(err, pathmtu.ErrSilent) {
		err = fmt.Errorf("probe the way to %s: %w", to.VTEP, err)
	}
	if size == most {
		size = known
	} else if size > 0 {
		size += outer
	}
	route = outside.limit(known)
	return route, min(size, route), err
}

// Echo sends small packets to a peer until one is answered. The answer is a VXLAN packet to this node, so it shows that
// the data path works in both directions. Without an answer, the error is pathmtu.ErrSilent.
func (p Prober) Echo(ctx context.Context, to pathmtu.Peer) error {
	w, err := p.open(to)
	if err != nil {
		return err
	}
	defer w.close()
	defer context.AfterFunc(ctx, w.close)()
	size, err := w.answered(ctx, []int{pathmtu.Least})
	if err == nil && size == 0 {
		return pathmtu.ErrSilent
	}
	return err
}

// way has the two sockets of a search. Packets leave through the host's socket, and replies arrive at the fabric's.
type way struct {
	Prober
	to  pathmtu.Peer
	out *net.UDPConn
	in  *net.IPConn
	id  uint16
	seq uint16
}

// end returns a node with the addresses that it has for the packets.
func (p Prober) end(n pathmtu.Peer) pathmtu.Peer {
	if p.Crypt != "" {
		n.VTEP, n.Addr = overlay.TunnelAddr(n.Index), overlay.TunnelAddr(n.Index)
	}
	return n
}

// placed returns p with the namespace, network and addresses from which the packets leave.
func (p Prober) placed() Prober {
	if p.Crypt != "" {
		p.HostNS, p.VNI = p.Crypt, overlay.TwinVNI
	}
	p.Self = p.end(p.Self)
	return p
}

func (p Prober) listenForReplies() (in *net.IPConn, err error) {
	err = netns.Do(p.Fabric, func() (err error) {
		in, err = net.ListenIP("ip4:icmp", &net.IPAddr{IP: p.Self.Addr.AsSlice()})
		return err
	})
	return in, err
}

func (p Prober) open(to pathmtu.Peer) (*way, error) {
	p, to = p.placed(), p.end(to)
	w := &way{Prober: p, to: to, id: uint16(rand.Uint32()), seq: uint16(rand.Uint32())}
	err := netns.Do(p.HostNS, func() (err error) {
		from := net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.source(), 0))
		w.out, err = net.DialUDP("udp", from, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to.VTEP, p.Port)))
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := w.neverFragment(); err != nil {
		w.out.Close()
		return nil, err
	}
	if w.in, err = p.listenForReplies(); err != nil {
		w.out.Close()
		return nil, err
	}
	return w, nil
}

// source returns the source address of VXLAN packets in the caller's namespace. This is the VTEP if the host has it.
// Behind NAT, it is the source of the route to the VTEP. Connecting a UDP socket sends no packet.
func (p Prober) source() netip.Addr {
	vtep := p.Self.VTEP
	if p.Crypt != "" { // the tunnel's route has the right one
		return netip.IPv4Unspecified()
	}
	for _, from := range []*net.UDPAddr{{IP: vtep.AsSlice()}, nil} {
		if c, err := net.DialUDP("udp", from, net.UDPAddrFromAddrPort(netip.AddrPortFrom(vtep, 9))); err == nil {
			defer c.Close()
			return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		}
	}
	return vtep
}

func (w *way) close() {
	w.out.Close()
	w.in.Close()
}

// option calls fn with the socket and the option numbers of its family.
func option(c *net.UDPConn, v6 bool, fn func(fd, level, discover, mtu int) error) error {
	return rawfd.Use(c, func(fd int) error {
		if v6 {
			return fn(fd, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_MTU)
		}
		return fn(fd, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_MTU)
	})
}

// neverFragment sets the flag "don't fragment" and ignores the known path MTU (ip(7), IP_PMTUDISC_PROBE).
func (w *way) neverFragment() error {
	return setDiscovery(w.out, w.to.VTEP.Is6(), unix.IP_PMTUDISC_PROBE)
}

// setDiscovery sets a socket's mode of path MTU discovery. The modes have the same numbers in both families.
func setDiscovery(c *net.UDPConn, v6 bool, mode int) error {
	return option(c, v6, func(fd, level, discover, _ int) error { return unix.SetsockoptInt(fd, level, discover, mode) })
}

// route returns the MTU of the kernel's route to the peer: that of the device, of the route, or from a router.
func (w *way) route() (int, error) { return routeMTU(w.out, w.to.VTEP.Is6()) }

func routeMTU(c *net.UDPConn, v6 bool) (mtu int, err error) {
	err = option(c, v6, func(fd, level, _, option int) (err error) {
		mtu, err = unix.GetsockoptInt(fd, level, option)
		return err
	})
	return mtu, err
}

// answered sends packets of all sizes, and repeats those without a reply. It returns the largest size with a reply.
// It returns as soon as the largest size has one.
func (w *way) answered(ctx context.Context, sizes []int) (int, error) {
	first := w.seq // number of the smallest size; the others follow
	w.seq += uint16(len(sizes))
	got := make([]bool, len(sizes))
	for try := 0; try < w.triesFor(w.to); try++ {
		for i, size := range sizes {
			if got[i] {
				continue
			}
			_, err := w.out.Write(pathmtu.Echo(w.VNI, w.Self, w.to, size, w.id, first+uint16(i)))
			// The packet is too large for the device, or an earlier one was refused. Neither gives a reply.
			if err != nil && !errors.Is(err, unix.EMSGSIZE) && !errors.Is(err, unix.ECONNREFUSED) {
				return 0, err
			}
		}
		if err := w.listen(first, got); err != nil {
			return 0, errors.Join(ctx.Err(), err)
		}
		if got[len(got)-1] {
			break
		}
	}
	for i, size := range slices.Backward(sizes) {
		if got[i] {
			return size, nil
		}
	}
	return 0, nil
}

// listen records replies until the largest size has one, or until a timeout.
func (w *way) listen(first uint16, got []bool) error {
	if err := w.in.SetReadDeadline(time.Now().Add(cmp.Or(w.Pause, pause))); err != nil {
		return err
	}
	buf := make([]byte, 128) // for the headers
	for !got[len(got)-1] {
		n, _, err := w.in.ReadFromIP(buf) // without the IP header
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return err
		}
		id, seq, ok := pathmtu.EchoReply(buf[:n])
		if i := int(seq - first); ok && id == w.id && i < len(got) {
			got[i] = true
		}
	}
	return nil
}
