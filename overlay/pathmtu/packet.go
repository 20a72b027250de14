package pathmtu

import (
	"encoding/binary"
	"net/netip"

	"github.com/swarmnet/swarmnet/internal/util/inet"
	"github.com/swarmnet/swarmnet/model"
)

// Headers, in octets.
const (
	vxlanHeader = 8
	etherHeader = 14
	ipHeader    = 20
	icmpHeader  = inet.EchoHeaderSize
	// The kernel writes the UDP header and the outer IP header.
	udpHeader = 8
)

// Echo returns an ICMP echo request (RFC 792) between the ingress addresses of two nodes, within an Ethernet frame
// and VXLAN (RFC 7348). It is the payload of a UDP packet. With its outer IP header, that packet has size octets.
func Echo(vni model.VNI, from, to Peer, size int, id, seq uint16) []byte {
	outer := ipHeader + udpHeader
	if to.VTEP.Is6() {
		outer = 40 + udpHeader
	}
	b := make([]byte, max(size-outer, vxlanHeader+etherHeader+ipHeader+icmpHeader))
	b[0] = 0x08 // the packet has a VNI
	binary.BigEndian.PutUint32(b[4:], uint32(vni)<<8)
	frame := b[vxlanHeader:]
	copy(frame, to.MAC[:])
	copy(frame[6:], from.MAC[:])
	binary.BigEndian.PutUint16(frame[12:], 0x0800)
	ip := frame[etherHeader:]
	writeIPv4(ip, from.Addr, to.Addr)
	copy(ip[ipHeader:], inet.Echo4.Request(id, seq))
	return b
}

// EchoReply returns the id and sequence number of an echo reply without its IP header.
func EchoReply(b []byte) (id, seq uint16, ok bool) { return inet.Echo4.Reply(b) }

// writeIPv4 writes the header of an ICMP packet. Fragmentation is allowed, because the reply may need it if the other
// node's network has a smaller MTU.
func writeIPv4(b []byte, from, to netip.Addr) {
	b[0] = 0x45
	binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
	b[8], b[9] = 64, 1 // hop limit, ICMP
	src, dst := from.As4(), to.As4()
	copy(b[12:], src[:])
	copy(b[16:], dst[:])
	binary.BigEndian.PutUint16(b[10:], inet.Checksum(b[:ipHeader]))
}
