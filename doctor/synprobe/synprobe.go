// Package synprobe tests a TCP port without its program noticing. A probe is a SYN that belongs to no socket, so the
// sender's kernel resets the answer. Its sequence number survives NAT, which lets each hop recognise it.
package synprobe

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/util/inet"
)

// Series is the sequence number of the first of some probes. The others follow it.
type Series uint32

const (
	// SeriesMask has the bits that the numbers of a series share.
	SeriesMask = 0xfffff000
	// Most is the number of probes in a series.
	Most = 1024
	// Probes come from the ports above those that Linux gives to clients.
	firstPort = 1<<16 - 4*Most

	tcp           = 6
	syn, rst, ack = 0x02, 0x04, 0x10
)

// Segment returns the TCP segment of a probe. Its window is 0, so flows do not count it.
func (s Series) Segment(i int, from netip.Addr, to netip.AddrPort) []byte {
	b := make([]byte, 20)
	binary.BigEndian.PutUint16(b, uint16(firstPort+(int(s>>12)+i)%(4*Most)))
	binary.BigEndian.PutUint16(b[2:], to.Port())
	binary.BigEndian.PutUint32(b[4:], uint32(s)+uint32(i))
	b[12], b[13] = 5<<4, syn
	pseudo := slices.Concat(from.AsSlice(), to.Addr().AsSlice(), []byte{0, tcp, 0, byte(len(b))}, b)
	binary.BigEndian.PutUint16(b[16:], inet.Checksum(pseudo))
	return b
}

// AnswersFirst reports whether a TCP segment answers the first probe, and whether it is a reset.
func (s Series) AnswersFirst(b []byte) (isAnswer, isReset bool) {
	isAnswer = len(b) >= 20 && b[13]&ack != 0 && binary.BigEndian.Uint32(b[8:]) == uint32(s)+1
	return isAnswer, isAnswer && b[13]&rst != 0
}

// Packet is a probe or its answer, as seen on an interface.
type Packet struct {
	Answer, Reset bool
	From, To      netip.AddrPort
	Link          int // index
	Outgoing      bool
}

// Parse reads an IP packet, and returns the index of the probe that it is or answers.
func (s Series) Parse(b []byte) (i int, p Packet, ok bool) {
	var from, to netip.Addr
	switch {
	case len(b) >= 40 && b[0] == 0x45 && b[9] == tcp:
		from, to, b = netip.AddrFrom4([4]byte(b[12:])), netip.AddrFrom4([4]byte(b[16:])), b[20:]
	case len(b) >= 60 && b[0]>>4 == 6 && b[6] == tcp:
		from, to, b = netip.AddrFrom16([16]byte(b[8:])), netip.AddrFrom16([16]byte(b[24:])), b[40:]
	default:
		return 0, p, false
	}
	p.From = netip.AddrPortFrom(from, binary.BigEndian.Uint16(b))
	p.To = netip.AddrPortFrom(to, binary.BigEndian.Uint16(b[2:]))
	number := binary.BigEndian.Uint32(b[4:])
	switch flags := b[13] & (syn | rst | ack); flags {
	case syn | ack, rst | ack:
		p.Answer, p.Reset, number = true, flags&rst != 0, binary.BigEndian.Uint32(b[8:])-1
	case syn:
	default:
		return 0, p, false
	}
	return int(number - uint32(s)), p, number-uint32(s) < Most
}

// Seen has the packets of one probe in one namespace.
type Seen []Packet

// Accepted reports whether there is a SYN-ACK.
func (s Seen) Accepted() bool {
	return slices.ContainsFunc(s, func(p Packet) bool { return p.Answer && !p.Reset })
}

// Refused reports whether there is a reset.
func (s Seen) Refused() bool { return slices.ContainsFunc(s, func(p Packet) bool { return p.Reset }) }

// Hop is the place where a probe on a published port was lost.
type Hop string

// These are the hops, in the order of the packets.
const (
	Network     Hop = "network"      // before the entry node
	Host        Hop = "host"         // between its interface and its fabric
	Fabric      Hop = "fabric"       // in its fabric, in either direction
	Mesh        Hop = "mesh"         // between its fabric and the task, in either direction
	Task        Hop = "task"         // for a probe from the fabric of the task's own node
	HostBack    Hop = "host-back"    // the answer, between the fabric and the interface
	NetworkBack Hop = "network-back" // the answer, after the entry node
)

// Trace is the path of a probe through its entry node.
type Trace struct {
	Host, Fabric Seen
	Backend      netip.AddrPort // zero if none was chosen
	Accepted     bool           // as the sender has it
}

// LostAt returns the hop at which the probe was lost or diverted, or "" if it has passed.
func (t Trace) LostAt() Hop {
	switch {
	case t.Host != nil && t.Fabric == nil: // also if something else has accepted it
		return Host
	case t.Accepted:
		return ""
	case t.Host == nil:
		return Network
	case t.Backend.IsValid() && !t.Fabric.Accepted():
		return Mesh
	case !t.Host.Accepted():
		return Fabric
	case !slices.ContainsFunc(t.Host, func(p Packet) bool { return p.Answer && p.Outgoing }):
		return HostBack
	}
	return NetworkBack
}
