package kernel

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

// Check is a packet that must reach a peer, and return.
type Check struct {
	To   pathmtu.Peer
	Size int // of the VXLAN packet with its outer IP header
}

// Checker tests the data path to many peers at once. It keeps its ports between calls, so that conntrack tables have
// one entry for each peer. The zero value is ready to use, by one goroutine.
type Checker struct{ port, id, seq uint16 }

// burst is the most packets that are sent before their replies are read, so that the socket has room for these.
const burst = 32

// Run sends the packets, and repeats those without a reply for two seconds plus the round trip. It calls answered with
// the index of each that has one. Like the packets of networks, they may be fragmented.
func (c *Checker) Run(ctx context.Context, p Prober, checks []Check, answered func(i int)) error {
	checks = slices.Clone(checks[:min(len(checks), math.MaxUint16)])
	for i := range checks {
		checks[i].To = p.end(checks[i].To)
	}
	p = p.placed()
	out, in, err := c.open(p)
	if err != nil {
		return err
	}
	defer out.Close()
	defer in.Close()
	defer context.AfterFunc(ctx, func() { in.Close() })()
	first, got, missing := c.seq, make([]bool, len(checks)), len(checks)
	c.seq += uint16(len(checks))
	buf := make([]byte, 128) // for the headers
	listen := func(d time.Duration) error {
		err := in.SetReadDeadline(time.Now().Add(d))
		for missing > 0 && err == nil {
			var n int
			n, _, err = in.ReadFromIP(buf)
			id, seq, ok := pathmtu.EchoReply(buf[:n])
			if i := int(seq - first); ok && id == c.id && i < len(got) && !got[i] {
				got[i], missing = true, missing-1
				answered(i)
			}
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		return err
	}
	allowed := func() (most int) { // for the slowest peer without a reply
		for i, k := range checks {
			if !got[i] {
				most = max(most, p.triesFor(k.To))
			}
		}
		return most
	}
	for try := 0; try < allowed() && err == nil; try++ {
		sent := 0
		for i, k := range checks {
			if got[i] || err != nil {
				continue
			}
			packet := pathmtu.Echo(p.VNI, p.Self, k.To, k.Size, c.id, first+uint16(i))
			// An error is a loss like any other: the host has no route, or its firewall refuses the packet.
			_, _ = out.WriteToUDPAddrPort(packet, netip.AddrPortFrom(k.To.VTEP, p.Port))
			sent++
			if sent%burst == 0 {
				err = listen(time.Millisecond)
			}
		}
		err = errors.Join(err, listen(pause))
	}
	return err
}

func (c *Checker) open(p Prober) (out *net.UDPConn, in *net.IPConn, err error) {
	if c.id == 0 {
		c.id = uint16(rand.Uint32()) | 1
	}
	family := "udp4"
	if p.Self.VTEP.Is6() {
		family = "udp6"
	}
	err = netns.Do(p.HostNS, func() (err error) {
		for _, port := range []uint16{c.port, 0} {
			from := net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.source(), port))
			if out, err = net.ListenUDP(family, from); err == nil {
				c.port = uint16(out.LocalAddr().(*net.UDPAddr).Port)
				break
			}
		}
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	err = setDiscovery(out, p.Self.VTEP.Is6(), unix.IP_PMTUDISC_DONT)
	if err == nil {
		in, err = p.listenForReplies()
	}
	if err != nil {
		out.Close()
	}
	return out, in, err
}

// Entered returns the number of packets that sandboxes and the host have sent into the fabric at path. While it stays
// the same, the node has no traffic for others.
func Entered(fabric string) (packets uint64, err error) {
	var devices procfs.NetDev
	err = netns.Do(fabric, func() error {
		thread, err := procfs.NewFS("/proc/thread-self")
		if err == nil {
			devices, err = thread.NetDev()
		}
		return err
	})
	for name, counters := range devices {
		if name == "uplink" || strings.HasPrefix(name, "ve") {
			packets += counters.RxPackets
		}
	}
	return packets, err
}
