// Package inet computes the checksum of IP, ICMP and TCP (RFC 1071). It also writes echo requests and reads their
// replies, for ICMP (RFC 792) and ICMPv6 (RFC 4443).
package inet

import "encoding/binary"

// Checksum returns the checksum of b. The checksum field in b must be zero.
func Checksum(b []byte) uint16 {
	var sum uint32
	for ; len(b) > 1; b = b[2:] {
		sum += uint32(binary.BigEndian.Uint16(b))
	}
	if len(b) == 1 {
		sum += uint32(b[0]) << 8
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
