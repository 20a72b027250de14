// Package tcpreset makes the ends of TCP connections find out whether their peer is still there. An end that only reads
// never does by itself.
//
// A nudge is a SYN-ACK in the peer's name. The end answers it with an ACK, as it answers every SYN on an open
// connection (RFC 5961 section 4). A peer that knows the connection ignores that ACK. Anybody else answers with a
// reset: a balancer, another task, or the table of addresses that have gone. So a nudge never harms a sound connection,
// and needs no sequence numbers. Conntrack lets a SYN-ACK pass whatever its number is, but no other segment.
package tcpreset

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// Sockets nudges the sockets of the namespace at path whose peer has one of the addresses.
func Sockets(path string, peers map[netip.Addr]bool) error {
	c, err := nl.Open(path)
	if err != nil {
		return err
	}
	defer c.Close()
	sockets, err := c.OpenSockets()
	var flows []nl.Flow
	for _, s := range sockets {
		if peers[s.Remote.Addr()] {
			flows = append(flows, nl.Flow{Src: s.Local, Dst: s.Remote})
		}
	}
	return errors.Join(err, send(path, flows))
}

// Forwarded returns the connections that the fabric at path has led to one of the addresses.
func Forwarded(path string, tasks map[netip.Addr]bool) ([]nl.Flow, error) {
	c, err := nl.Open(path)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.EstablishedFlows(func(f nl.Flow) bool { return f.Translated() && tasks[f.ReplySrc.Addr()] })
}

// Clients nudges the clients of such connections from the fabric. It leaves out those that came through the host, to
// one of the addresses uplink, and have ended since: the host would not translate a packet for them.
func Clients(path string, uplink []netip.Addr, flows []nl.Flow) error {
	if len(flows) == 0 {
		return nil
	}
	host, err := nl.Open("")
	if err != nil {
		return err
	}
	defer host.Close()
	open := map[nl.Socket]bool{}
	onHost, err := host.EstablishedFlows(func(f nl.Flow) bool { return slices.Contains(uplink, f.ReplySrc.Addr()) })
	for _, f := range onHost {
		open[nl.Socket{Local: f.ReplyDst, Remote: f.ReplySrc}] = true
	}
	return errors.Join(err, send(path, slices.DeleteFunc(slices.Clone(flows), func(f nl.Flow) bool {
		return slices.Contains(uplink, f.Dst.Addr()) && !open[nl.Socket{Local: f.Src, Remote: f.Dst}]
	})))
}

// Entering nudges the clients of all connections that the host leads to the fabric at path, which has the addresses
// uplink. It returns their number.
func Entering(path string, uplink []netip.Addr) (int, error) {
	host, err := nl.Open("")
	if err != nil {
		return 0, err
	}
	defer host.Close()
	flows, err := host.EstablishedFlows(func(f nl.Flow) bool {
		return f.Translated() && slices.Contains(uplink, f.ReplySrc.Addr())
	})
	for i, f := range flows {
		flows[i] = nl.Flow{Src: f.ReplyDst, Dst: f.ReplySrc} // as the fabric sees it
	}
	return len(flows), errors.Join(err, send(path, flows))
}

// send sends a nudge to the source of each flow. It has the flow's mark, like any answer.
func send(path string, flows []nl.Flow) error {
	if len(flows) == 0 {
		return nil
	}
	return netns.Do(path, func() (first error) {
		for _, f := range flows {
			if err := sendOne(f); first == nil {
				first = err
			}
		}
		return first
	})
}

func sendOne(f nl.Flow) error {
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: f.Src.Addr().As16()})
	if f.Src.Addr().Is4() {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Addr: f.Src.Addr().As4()}
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, int(f.Mark)); err != nil {
		return err
	}
	return unix.Sendto(fd, synAck(f.Dst, f.Src), unix.MSG_DONTWAIT, to)
}

// synAck returns an IP packet with a SYN-ACK (RFC 9293 section 3.1). The kernel completes an IPv4 header.
func synAck(from, to netip.AddrPort) []byte {
	const size, flags, hops = 20, 0x12, 64
	tcp := make([]byte, size)
	binary.BigEndian.PutUint16(tcp, from.Port())
	binary.BigEndian.PutUint16(tcp[2:], to.Port())
	tcp[12], tcp[13] = size/4<<4, flags
	addrs := slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice())
	sum := uint32(unix.IPPROTO_TCP + size) // of the pseudo-header
	for word := range slices.Chunk(slices.Concat(addrs, tcp), 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	binary.BigEndian.PutUint16(tcp[16:], ^uint16(sum))
	if from.Addr().Is4() {
		return slices.Concat([]byte{0x45, 8: hops, unix.IPPROTO_TCP, 0, 0}, addrs, tcp)
	}
	return slices.Concat([]byte{0x60, 5: size, unix.IPPROTO_TCP, hops}, addrs, tcp)
}
