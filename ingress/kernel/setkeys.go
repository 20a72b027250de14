package kernel

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
)

func typeAddr(v6 bool) nft.Type {
	if v6 {
		return nft.TypeIPv6
	}
	return nft.TypeIPv4
}

// protoNumber returns the protocol's number in the IP header.
func protoNumber(p model.Protocol) byte {
	switch p {
	case model.UDP:
		return unix.IPPROTO_UDP
	case model.SCTP:
		return unix.IPPROTO_SCTP
	}
	return unix.IPPROTO_TCP
}

// Parts of the keys and data of nftables sets, padded to whole registers of 4 bytes.
func keyProto(p model.Protocol) string { return string([]byte{protoNumber(p), 0, 0, 0}) }
func keyPort(p uint16) string          { return string(binary.BigEndian.AppendUint16(nil, p)) + "\x00\x00" }
func keyIndex(i int) string            { return keyNative(uint32(i)) }
func keyNative(v uint32) string        { return string(binary.NativeEndian.AppendUint32(nil, v)) }
func keyAddr(a netip.Addr) string      { return string(a.AsSlice()) }
func dataPort(p uint16) string         { return keyPort(p) }

// keyMAC and dataZone are not concatenated with others, so they need no padding.
func keyMAC(m model.MAC) string   { return string(m[:]) }
func dataZone(node uint16) string { return string(binary.NativeEndian.AppendUint16(nil, node)) }

func familySuffix(v6 bool) string {
	if v6 {
		return "6"
	}
	return "4"
}
