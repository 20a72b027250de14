package nft

import (
	"encoding/binary"
	"math"
	"strings"

	"golang.org/x/sys/unix"
)

// nft(8) lists a set with the names of its types. If a type has no name, such as that of a random number, nft lists
// an expression of the type (`typeof`), which is stored with the set. Without the expression, the listing cannot be
// parsed again, and the host could not load its saved rules.
//
// The expressions are nested type-length-value lists (nftables' src/{payload,meta,ct,numgen}.c, *_build_udata). The
// numbers are from nftables' enum expr_types, proto_desc_id and the fields of its headers.
const (
	exprPayload = 7
	exprMeta    = 9
	exprCT      = 12
	exprConcat  = 13
	exprNumgen  = 23

	descUDP, descTCP, descSCTP, descIPv4, descIPv6, descEther = 6, 8, 10, 12, 13, 17
)

var (
	sourceZone     = source(exprCT, unix.NFT_CT_ZONE, math.MaxUint32) // `ct zone`, for any direction
	sourceNumber   = source(exprNumgen, unix.NFT_NG_RANDOM, 1<<16, 0) // `numgen random mod 65536`, for any modulus
	sourceIPv4     = source(exprPayload, descIPv4, 12)                // `ip daddr`
	sourceIPv6     = source(exprPayload, descIPv6, 9)                 // `ip6 daddr`
	sourceEther    = source(exprPayload, descEther, 2)                // `ether saddr`
	sourceProto    = source(exprMeta, unix.NFT_META_L4PROTO)          // `meta l4proto`
	sourceTCPPort  = source(exprPayload, descTCP, 2)                  // `tcp dport`
	sourceUDPPort  = source(exprPayload, descUDP, 2)                  // `udp dport`
	sourceSCTPPort = source(exprPayload, descSCTP, 2)                 // `sctp dport`
	sourceMark     = source(exprMeta, unix.NFT_META_MARK)             // `meta mark`
	sourceIface    = source(exprMeta, unix.NFT_META_IIFNAME)          // `iifname`
)

// source returns an expression of a kind with its parameters.
func source(kind uint32, numbers ...uint32) string {
	var b strings.Builder
	for i, n := range numbers {
		b.WriteString(tlv(byte(i), string(binary.NativeEndian.AppendUint32(nil, n))))
	}
	return expression(kind, b.String())
}

func sourceConcat(types []Type) string {
	var b strings.Builder
	for i, t := range types {
		b.WriteString(tlv(byte(i), t.source))
	}
	return expression(exprConcat, b.String())
}

func expression(kind uint32, data string) string {
	return tlv(0, string(binary.NativeEndian.AppendUint32(nil, kind))) + tlv(1, data)
}

func tlv(typ byte, data string) string { return string([]byte{typ, byte(len(data))}) + data }

// Parts of a set's user data (libnftnl's include/libnftnl/udata.h).
const (
	udataKeyByteOrder  = 0
	udataDataByteOrder = 1
	udataKeyTypeOf     = 3
	udataDataTypeOf    = 4
)

// userData returns the information about a set that nft(8) needs in addition to the numbers of its types.
func (s Set) userData() string {
	host := string(binary.NativeEndian.AppendUint32(nil, 1))
	var out string
	if s.Key.Magic == TypeMark.Magic || s.Key.Magic == TypeIface.Magic {
		out += tlv(udataKeyByteOrder, host)
	}
	if s.HostOrder {
		out += tlv(udataDataByteOrder, host)
	}
	return out + s.sources()
}

// sources returns the part of the user data with the expressions of the types. It is empty if all types have names.
func (s Set) sources() string {
	switch {
	case !s.Key.unnamed && !s.Data.unnamed:
		return ""
	case s.Data.Len == 0:
		return tlv(udataKeyTypeOf, s.Key.source)
	}
	return tlv(udataKeyTypeOf, s.Key.source) + tlv(udataDataTypeOf, s.Data.source)
}

// sourced returns the sources of an observed or desired set.
func (s Set) sourced() string {
	if s.typeOf != "" {
		return s.typeOf
	}
	return s.sources()
}

// parseSources returns the same part of existing user data.
func parseSources(b []byte) (out string) {
	for len(b) >= 2 && len(b) >= 2+int(b[1]) {
		n := 2 + int(b[1])
		if b[0] == udataKeyTypeOf || b[0] == udataDataTypeOf {
			out += string(b[:n])
		}
		b = b[n:]
	}
	return out
}
