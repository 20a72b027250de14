package kernel

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/mdlayher/ndp"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// The probes of nodes are ordinary ones that any host answers: ARP requests from 0.0.0.0 (RFC 5227), and neighbour
// solicitations. They carry a note for other nodes: in the padding of ARP, and in an experimental option of NDP (RFC
// 4727). Solicitations go to all nodes, because a candidate is no member of the address's multicast group.
//
// A bare frame has only the address, in 16 octets, and the note.

const (
	noteMagic  = "swnt"
	noteLen    = 16 // magic, kind, flags, rank, term
	noteOption = 253
	bareType   = unix.ETH_P_802_EX1 // the first EtherType for local experiments

	offering, witnessed, connected, probing = 1, 2, 4, 8 // flags

	// Offsets in an Ethernet frame.
	etherLen                       = 14
	arpSender, arpTarget, arpEnd   = etherLen + 14, etherLen + 24, etherLen + 28
	nextHeader, hopLimit, ip6Dst   = etherLen + 6, etherLen + 7, etherLen + 24
	ndpType, ndpTarget, ndpOptions = etherLen + 40, etherLen + 48, etherLen + 64
	bareNote                       = etherLen + 16
)

var allNodes = netip.AddrFrom16([16]byte{0: 0xff, 1: 2, 15: 1})

// bareGroup receives bare frames. Other hosts would count broadcasts of an unknown type as dropped packets.
var bareGroup = model.MAC{3, 's', 'w', 'n', 't', 0}

func etherType(ip netip.Addr, bare bool) uint16 {
	switch {
	case bare:
		return bareType
	case ip.Is6():
		return unix.ETH_P_IPV6
	}
	return unix.ETH_P_ARP
}

// encode returns the Ethernet frame that a node sends on a link.
func encode(f floating.Frame, link floating.Link) (out []byte, err error) {
	switch {
	case f.Bare:
		ip := f.IP.As16()
		out = slices.Concat(bareGroup[:], f.From[:], binary.BigEndian.AppendUint16(nil, bareType), ip[:], note(f))
	case f.Kind == floating.Announce || f.Kind == floating.Dismiss:
		out, err = nl.Announcement(f.From, f.IP)
	case f.IP.Is4():
		out = append(bytes.Repeat([]byte{0xff}, 6), f.From[:]...)
		out = append(out, 8, 6, 0, 1, 8, 0, 6, 4, 0, 1) // ARP: Ethernet, IPv4, their lengths, request
		out = append(append(out, f.From[:]...), make([]byte, 4+6)...)
		out = append(append(out, f.IP.AsSlice()...), note(f)...)
		if f.Kind == floating.Query {
			copy(out[arpSender:], OfFamily(link.Own, f.IP).AsSlice())
		}
	default:
		out, err = solicitation(f, link)
	}
	if err == nil && !f.To.IsZero() {
		copy(out, f.To[:])
	}
	return out, err
}

func solicitation(f floating.Frame, link floating.Link) ([]byte, error) {
	m := f.From
	source := OfFamily(link.Own, f.IP)
	if !source.IsValid() { // RFC 4291 appendix A
		source = netip.AddrFrom16([16]byte{0xfe, 0x80, 8: m[0] ^ 2, m[1], m[2], 0xff, 0xfe, m[3], m[4], m[5]})
	}
	message, err := ndp.MarshalMessageChecksum(&ndp.NeighborSolicitation{TargetAddress: f.IP, Options: []ndp.Option{
		&ndp.RawOption{Type: noteOption, Length: 3, Value: append(note(f), make([]byte, 6)...)},
		&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: m[:]},
	}}, source, allNodes)
	out := append([]byte{0x33, 0x33, 0, 0, 0, 1}, m[:]...)
	out = binary.BigEndian.AppendUint16(append(out, 0x86, 0xdd, 6<<4, 0, 0, 0), uint16(len(message)))
	out = append(append(out, unix.IPPROTO_ICMPV6, 255), source.AsSlice()...)
	return append(append(out, allNodes.AsSlice()...), message...), err
}

func note(f floating.Frame) []byte {
	var flags byte
	bits := map[byte]bool{offering: f.Offering, witnessed: f.Witnessed, connected: f.Connected, probing: f.Probing}
	for bit, set := range bits {
		if set {
			flags |= bit
		}
	}
	out := binary.BigEndian.AppendUint16(append([]byte(noteMagic), byte(f.Kind), flags), f.Rank)
	return binary.BigEndian.AppendUint64(out, f.Term)
}

// decode parses an Ethernet frame. ok is false if it means nothing to an election, such as a client's question.
func decode(b []byte) (f floating.Frame, ok bool) {
	if len(b) < arpEnd {
		return f, false
	}
	f.From = model.MAC(b[6:])
	var announces bool
	switch binary.BigEndian.Uint16(b[12:]) {
	case bareType:
		f.IP, f.Bare = netip.AddrFrom16([16]byte(b[etherLen:])).Unmap(), true
		return withNote(f, b[bareNote:])
	case unix.ETH_P_ARP:
		sender, target := netip.AddrFrom4([4]byte(b[arpSender:])), netip.AddrFrom4([4]byte(b[arpTarget:]))
		if sender.IsUnspecified() {
			f.IP = target
			return withNote(f, b[arpEnd:])
		}
		f.IP, announces = sender, sender == target && b[etherLen+7] == 1
	case unix.ETH_P_IPV6:
		if len(b) < ndpOptions || b[nextHeader] != unix.IPPROTO_ICMPV6 || b[hopLimit] != 255 {
			return f, false
		}
		f.IP = netip.AddrFrom16([16]byte(b[ndpTarget:]))
		if options := b[ndpOptions:]; b[ndpType] == 135 && len(options) > 2 && options[0] == noteOption {
			return withNote(f, options[2:])
		} else if b[ndpType] != 136 {
			return f, false
		}
		announces = netip.AddrFrom16([16]byte(b[ip6Dst:])) == allNodes
	default:
		return f, false
	}
	if unicast := b[0]&1 == 0; announces && unicast {
		f.Kind = floating.Dismiss
	}
	return f, true
}

func withNote(f floating.Frame, b []byte) (_ floating.Frame, ok bool) {
	if len(b) < noteLen || string(b[:len(noteMagic)]) != noteMagic {
		return f, false
	}
	f.Kind, f.Rank, f.Term = floating.Kind(b[4]), binary.BigEndian.Uint16(b[6:]), binary.BigEndian.Uint64(b[8:])
	f.Offering, f.Witnessed, f.Connected = b[5]&offering != 0, b[5]&witnessed != 0, b[5]&connected != 0
	f.Probing = b[5]&probing != 0
	return f, f.Kind == floating.Ask || f.Kind == floating.Heartbeat || f.Kind == floating.Witness
}

// filter returns a socket filter for the frames of one EtherType that may be about some addresses.
func filter(kind uint16, ips []netip.Addr) []unix.SockFilter {
	const (
		loadWord, loadByte = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_LD | unix.BPF_B | unix.BPF_ABS
		ifEqual, ret       = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	)
	var out []unix.SockFilter
	offsets := []uint32{arpSender, arpTarget}
	switch kind {
	case bareType:
		offsets = []uint32{bareNote - 4}
	case unix.ETH_P_IPV6:
		offsets = []uint32{ndpOptions - 4} // the end of the target
		out = []unix.SockFilter{
			{Code: loadByte, K: nextHeader}, {Code: ifEqual, K: unix.IPPROTO_ICMPV6, Jt: 1}, {Code: ret},
		}
	}
	for _, offset := range offsets {
		out = append(out, unix.SockFilter{Code: loadWord, K: offset})
		for _, ip := range ips {
			all := ip.As16()
			out = append(out, unix.SockFilter{Code: ifEqual, K: binary.BigEndian.Uint32(all[12:]), Jf: 1},
				unix.SockFilter{Code: ret, K: maxFrame})
		}
	}
	return append(out, unix.SockFilter{Code: ret})
}
