// Package kernel sends probes, and follows them through a node.
package kernel

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor/synprobe"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/model"
)

// A probe has failed if none of so many is accepted.
const (
	tries = 4
	pause = 400 * time.Millisecond
)

// tap records a series on all interfaces of a namespace, before any firewall (packet(7)).
type tap struct {
	series synprobe.Series
	fd     int
	seen   map[int]synprobe.Seen
}

func openTap(ns string, s synprobe.Series) (*tap, error) {
	t := &tap{series: s, seen: map[int]synprobe.Seen{}}
	err := netns.Do(ns, func() (err error) {
		t.fd, err = rawfd.OpenPacket(unix.SOCK_DGRAM)
		return err
	})
	if err != nil {
		return nil, err
	}
	var filter []bpf.Instruction
	for _, at := range []uint32{24, 28, 44, 48} { // the two numbers of TCP, over IPv4 and IPv6
		filter = append(filter, bpf.LoadAbsolute{Off: at, Size: 4},
			bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: synprobe.SeriesMask},
			bpf.JumpIf{Val: uint32(s), SkipFalse: 1}, bpf.RetConstant{Val: 60})
	}
	raw, err := bpf.Assemble(append(filter, bpf.RetConstant{}))
	rawfd.SetBuffer(t.fd, 16<<20)
	if err == nil {
		err = rawfd.Tap(t.fd, raw)
	}
	if err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

func (t *tap) close() { rawfd.ClosePacket(t.fd) }

// read records the waiting packets. It fails if some were missed, because they would seem lost.
func (t *tap) read() error {
	buf := make([]byte, 60)
	for {
		n, from, err := unix.Recvfrom(t.fd, buf, 0)
		link, _ := from.(*unix.SockaddrLinklayer)
		if err != nil || link == nil {
			break
		}
		if i, p, ok := t.series.Parse(buf[:n]); ok && link.Pkttype != unix.PACKET_OTHERHOST {
			p.Link, p.Outgoing = link.Ifindex, link.Pkttype == unix.PACKET_OUTGOING
			t.seen[i] = append(t.seen[i], p)
		}
	}
	stats, err := unix.GetsockoptTpacketStats(t.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err == nil && stats.Drops > 0 {
		return errors.New("net.core.rmem_max is too low for so many probes")
	}
	return err
}

// Grace returns the time that slow lines may add to a probe. It can pass this node's line twice, and two others.
func Grace(set model.AssignmentSet) time.Duration {
	var measured, expected time.Duration
	for id, n := range set.Nodes {
		if n.Status.State == model.NodeDown {
			continue
		}
		expected = max(expected, n.Description.ExpectedRoundTrip())
		if id != set.Self {
			measured = max(measured, n.Description.RoundTrip)
		}
	}
	return max(2*(set.Nodes[set.Self].Description.RoundTrip+measured), expected)
}

// Send probes from a namespace, and reports which targets accept. ns is empty for the host.
func Send(ctx context.Context, ns string, s synprobe.Series, targets []netip.AddrPort, grace time.Duration,
) ([]bool, error) {
	t, err := openTap(ns, s)
	if err != nil {
		return nil, err
	}
	defer t.close()
	accepted := make([]bool, len(targets))
	for try := 0; try < tries+int(grace/pause) && slices.Contains(accepted, false); try++ {
		err := netns.Do(ns, func() error {
			for i, to := range targets {
				if !accepted[i] {
					send(s, i, to)
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		for end := time.Now().Add(pause); time.Now().Before(end) && slices.Contains(accepted, false); {
			time.Sleep(pause / 40)
			if err := t.read(); err != nil {
				return nil, err
			}
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			for i := range targets {
				accepted[i] = t.seen[i].Accepted()
			}
		}
	}
	return accepted, nil
}

// send sends one probe. If a route or rule of the sender refuses it, it counts as lost.
func send(s synprobe.Series, i int, to netip.AddrPort) {
	c, err := net.DialIP("ip:6", nil, &net.IPAddr{IP: to.Addr().AsSlice()})
	if err != nil {
		return
	}
	defer c.Close()
	from, _ := netip.AddrFromSlice(c.LocalAddr().(*net.IPAddr).IP)
	_, _ = c.Write(s.Segment(i, from.Unmap(), to))
}
