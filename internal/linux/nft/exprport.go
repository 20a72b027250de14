package nft

import (
	"encoding/binary"
	"net/netip"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// PortField is the offset of a port in the headers of TCP, UDP and SCTP.
type PortField uint32

const (
	Sport PortField = 0
	Dport PortField = 2
)

func portOctets(port uint16) []byte { return binary.BigEndian.AppendUint16(nil, port) }

// Is is `th sport PORT` or `th dport PORT`.
func (f PortField) Is(port uint16) Part {
	return part(&expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseTransportHeader, Offset: uint32(f), Len: 2},
		compare(expr.CmpOpEq, portOctets(port)))
}

// Set is `tcp dport set PORT` and its like. The packet must have the protocol, which is TCP or UDP.
func (f PortField) Set(proto byte, port uint16) Part {
	checksum := uint32(16)
	if proto == unix.IPPROTO_UDP {
		checksum = 6
	}
	return part(&expr.Immediate{Register: reg0, Data: portOctets(port)}, &expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: reg0, Base: expr.PayloadBaseTransportHeader,
		Offset: uint32(f), Len: 2, CsumType: expr.CsumTypeInet, CsumOffset: checksum,
	})
}

// DNATPort is `dnat to ADDR:PORT`.
func DNATPort(to netip.AddrPort) Part {
	nat := dnat(to.Addr().Is6())
	nat.RegProtoMin, nat.Specified = unix.NFT_REG_2, true
	return part(&expr.Immediate{Register: reg0, Data: to.Addr().AsSlice()},
		&expr.Immediate{Register: unix.NFT_REG_2, Data: portOctets(to.Port())}, nat)
}

// TCPAcknowledges is `tcp flags & ack != 0`. The first segment of a connection does not match.
func TCPAcknowledges() Part {
	const ack = 0x10
	return TCPWithAny(ack)
}

// TCPOpens is `tcp flags & (syn | ack) == syn`: the first segment of a connection.
func TCPOpens() Part {
	const syn, ack = 0x02, 0x10
	return tcpFlags(syn|ack, expr.CmpOpEq, syn)
}

// TCPHasWindow is `tcp window != 0`. A check for TCP must precede it.
func TCPHasWindow() Part {
	return part(&expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseTransportHeader, Offset: 14, Len: 2},
		compare(expr.CmpOpNeq, []byte{0, 0}))
}
