package inet

import (
	"encoding/binary"
)

// EchoHeaderSize is the size of a message without data.
const EchoHeaderSize = 8

// Echo has the message types of one version of IP.
type Echo struct {
	// Network is the name of its raw sockets in package net.
	Network        string
	request, reply byte
}

// These are the two families.
var (
	Echo4 = Echo{"ip4:icmp", 8, 0}
	Echo6 = Echo{"ip6:ipv6-icmp", 128, 129}
)

// Request returns the header of a request. Zero bytes may follow as its data, because they leave the checksum as it is.
// For ICMPv6, the kernel replaces the checksum.
func (f Echo) Request(id, seq uint16) []byte {
	b := make([]byte, EchoHeaderSize)
	b[0] = f.request
	binary.BigEndian.PutUint16(b[4:], id)
	binary.BigEndian.PutUint16(b[6:], seq)
	binary.BigEndian.PutUint16(b[2:], Checksum(b))
	return b
}

// Reply returns the id and sequence number of a reply without its IP header.
func (f Echo) Reply(b []byte) (id, seq uint16, ok bool) {
	if len(b) < EchoHeaderSize || b[0] != f.reply {
		return 0, 0, false
	}
	return binary.BigEndian.Uint16(b[4:]), binary.BigEndian.Uint16(b[6:]), true
}
