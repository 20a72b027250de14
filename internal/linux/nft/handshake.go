package nft

import "github.com/google/nftables/expr"

// Flags of a TCP segment.
const flagSYN, flagRST, flagACK = 0x02, 0x04, 0x10

// flagsAt is the offset of the flags in a TCP header.
const flagsAt = 13

// TCPAccepts is `tcp flags & (syn | ack) == syn | ack`: the second segment of a connection.
func TCPAccepts() Part { return tcpFlags(flagSYN|flagACK, expr.CmpOpEq, flagSYN|flagACK) }

// TCPRefuses is `tcp flags & (rst | ack) == rst | ack tcp sequence 0`: the reset that answers a SYN (RFC 9293 section
// 3.10.7.1). The reset of an open connection has another sequence number.
func TCPRefuses() Part {
	flags := tcpFlags(flagRST|flagACK, expr.CmpOpEq, flagRST|flagACK)
	sequence := part(&expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseTransportHeader, Offset: 4, Len: 4},
		compare(expr.CmpOpEq, make([]byte, 4)))
	return func(f Family) [][]byte { return append(flags(f), sequence(f)...) }
}

// TCPContinues is `tcp flags & (syn | rst | ack) == ack`: a segment of an open connection.
func TCPContinues() Part { return tcpFlags(flagSYN|flagRST|flagACK, expr.CmpOpEq, flagACK) }

// MaybeSYNOrRST is `@th,96,32 & 0x60000 != 0`. It matches TCP segments with one of these flags, and some packets of
// other protocols. It is for chains that see every packet: the kernel evaluates it without a function call.
func MaybeSYNOrRST() Part {
	mask := []byte{0, flagSYN | flagRST, 0, 0}
	return part(&expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseTransportHeader, Offset: 12, Len: 4},
		&expr.Bitwise{SourceRegister: reg0, DestRegister: reg0, Len: 4, Mask: mask, Xor: make([]byte, 4)},
		compare(expr.CmpOpNeq, make([]byte, 4)))
}

// FlipRST is like FlipSaddr for the flag RST of a TCP segment. It writes a single octet, because Linux 7.3 refuses a
// write that includes the octet before the flags (nft_th_write_ok in net/netfilter/nft_payload.c).
func FlipRST() Part { return flip(expr.PayloadBaseTransportHeader, flagsAt, []byte{flagRST}) }
