package kernel

import (
	"cmp"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables/expr"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/ipset"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// dimension is a part of an ipset's type, as in hash:ip,port.
type dimension uint8

const (
	dimAddr      dimension = iota + 1
	dimProtoPort           // the port of a hash includes its protocol
	dimPort
	dimMAC
	dimIface
)

// ipsetDimensions has the types that a set of nftables can stand for. Only the first dimension may be a network, because
// the kernel's intervals of concatenations must not overlap.
var ipsetDimensions = map[string][3]dimension{
	"hash:ip": {dimAddr}, "hash:net": {dimAddr}, "bitmap:ip": {dimAddr}, "bitmap:port": {dimPort}, "hash:mac": {dimMAC},
	"hash:ip,port": {dimAddr, dimProtoPort}, "hash:net,port": {dimAddr, dimProtoPort},
	"hash:ip,mac": {dimAddr, dimMAC}, "bitmap:ip,mac": {dimAddr, dimMAC}, "hash:net,iface": {dimAddr, dimIface},
	"hash:ip,port,ip": {dimAddr, dimProtoPort, dimAddr},
}

// ipsetLayout describes the set of nftables that stands for an ipset.
type ipsetLayout struct {
	dims      [3]dimension // 0 after the last
	isIPv6    bool
	hasRanges bool          // in its first dimension
	capacity  int           // the most entries
	timeout   time.Duration // of new entries, or 0
}

var errUnsupported = errors.New("no set of nftables can stand for it")

// layoutOf returns the layout for an ipset, or for the union of the members of a list.
func layoutOf(family nft.Family, headers map[string]ipset.Header) (l ipsetLayout, err error) {
	l.isIPv6 = family == nft.IPv6
	for _, h := range headers {
		if h.Type == listOfSets {
			continue
		}
		dims, isKnown := ipsetDimensions[h.Type]
		isOtherFamily := h.Family != 0 && nft.Family(h.Family) != family
		if !isKnown || isOtherFamily || h.HasBitmask || cmp.Or(l.dims, dims) != dims {
			return ipsetLayout{}, errUnsupported
		}
		l.dims, l.capacity, l.timeout = dims, l.capacity+h.MaxEntries, max(l.timeout, h.Timeout)
		l.hasRanges = l.hasRanges || h.Netmask != 0 || strings.HasPrefix(h.Type, "hash:net")
	}
	if l.dims[0] == 0 { // an empty list
		l.dims[0] = dimAddr
	}
	const leastCapacity = 1 << 20 // a script may swap in a set of another size each time
	l.capacity = max(l.capacity, leastCapacity)
	return l, nil
}

// keyField is a field of a key, with the expressions that load it into a register.
type keyField struct {
	typ  nft.Type
	load func(register uint32) expr.Any
}

// fields returns the fields of the key. Bit n of sources tells whether dimension n, counted from 1, is the packet's source.
func (l ipsetLayout) fields(sources byte) (out []keyField) {
	for i, d := range l.dims {
		choose := func(source, destination uint32) uint32 {
			if sources>>(i+1)&1 != 0 {
				return source
			}
			return destination
		}
		payload := func(t nft.Type, base expr.PayloadBase, offset uint32) keyField {
			return keyField{t, func(r uint32) expr.Any { return &expr.Payload{DestRegister: r, Base: base, Offset: offset, Len: t.Len} }}
		}
		port := payload(nft.TypePort, expr.PayloadBaseTransportHeader, choose(0, 2))
		switch {
		case d == dimAddr && l.isIPv6:
			out = append(out, payload(nft.TypeIPv6, expr.PayloadBaseNetworkHeader, choose(8, 24)))
		case d == dimAddr:
			out = append(out, payload(nft.TypeIPv4, expr.PayloadBaseNetworkHeader, choose(12, 16)))
		case d == dimProtoPort:
			// nft 1.0.6 could not load a saved rule that looks `meta l4proto` up among intervals.
			protocol := keyField{nft.TypeProto, func(r uint32) expr.Any { return &expr.Ct{Key: expr.CtKeyPROTOCOL, Register: r} }}
			out = append(out, protocol, port)
		case d == dimPort:
			out = append(out, port)
		case d == dimMAC:
			out = append(out, payload(nft.TypeEther, expr.PayloadBaseLLHeader, choose(6, 0)))
		case d == dimIface:
			key := expr.MetaKey(choose(unix.NFT_META_IIFNAME, unix.NFT_META_OIFNAME))
			out = append(out, keyField{nft.TypeIface, func(r uint32) expr.Any { return &expr.Meta{Key: key, Register: r} }})
		}
	}
	return out
}

// keyRegister is the first register of a key.
const keyRegister = unix.NFT_REG32_00

// loadKey returns the expressions that load a packet's key.
func (l ipsetLayout) loadKey(sources byte) (out []expr.Any) {
	if slices.Contains(l.dims[:], dimMAC) {
		out = append(out, &expr.Meta{Key: expr.MetaKeyIIFTYPE, Register: unix.NFT_REG_1},
			&expr.Cmp{Register: unix.NFT_REG_1, Data: binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_ETHER)})
	}
	register := uint32(keyRegister)
	for _, f := range l.fields(sources) {
		out, register = append(out, f.load(register)), register+(f.typ.Len+3)/4
	}
	return out
}

func (l ipsetLayout) isConcatenation() bool { return l.dims[1] != 0 }

// keyType returns the type of the key.
func (l ipsetLayout) keyType() nft.Type {
	var types []nft.Type
	for _, f := range l.fields(0) {
		types = append(types, f.typ)
	}
	if !l.isConcatenation() {
		return types[0]
	}
	return nft.Concat(types...)
}

// declaration returns the attributes of the set.
func (l ipsetLayout) declaration() attrs {
	key := l.keyType()
	a := attrs{}.withNumber(unix.NFTA_SET_KEY_TYPE, key.Magic).withNumber(unix.NFTA_SET_KEY_LEN, key.Len)
	switch {
	case !l.hasRanges: // the target SET can change it
		return a.withNumber(unix.NFTA_SET_FLAGS, unix.NFT_SET_TIMEOUT|unix.NFT_SET_EVAL).
			with(unix.NFTA_SET_DESC, attrs{}.withNumber(unix.NFTA_SET_DESC_SIZE, doubled(l.capacity)))
	case !l.isConcatenation():
		return a.withNumber(unix.NFTA_SET_FLAGS, unix.NFT_SET_INTERVAL)
	}
	const descConcat, fieldLen = 2, 1 // NFTA_SET_DESC_CONCAT, NFTA_SET_FIELD_LEN
	var lengths attrs
	for _, f := range l.fields(0) {
		lengths = append(lengths, attrs{}.with(unix.NFTA_LIST_ELEM, attrs{}.withNumber(fieldLen, f.typ.Len))...)
	}
	return a.withNumber(unix.NFTA_SET_FLAGS, unix.NFT_SET_INTERVAL|setConcat).with(unix.NFTA_SET_DESC, attrs{}.with(descConcat, lengths))
}

// key returns the key of an entry. If the layout has ranges, it lacks the first dimension, which is in prefix.
func (l ipsetLayout) key(e ipset.Entry, netmask int) (key string, prefix netip.Prefix) {
	b := make([]byte, 0, 64)
	appendField := func(field []byte) {
		b = append(b, field...)
		for l.isConcatenation() && len(b)%4 != 0 {
			b = append(b, 0)
		}
	}
	for i, d := range l.dims {
		switch {
		case d == dimAddr && i == 0 && l.hasRanges:
			prefix = netip.PrefixFrom(e.Nets[0].Addr(), cmp.Or(netmask, e.Nets[0].Bits()))
		case d == dimAddr:
			appendField(e.Nets[min(i, 1)].Addr().AsSlice())
		case d == dimProtoPort:
			appendField([]byte{e.Proto})
			fallthrough
		case d == dimPort:
			appendField(binary.BigEndian.AppendUint16(nil, e.Port))
		case d == dimMAC:
			appendField(e.MAC[:])
		case d == dimIface:
			appendField([]byte(nft.KeyIface(e.Iface)))
		}
	}
	return string(b), prefix
}

// interval returns the element for a range in the first dimension, and the rest of a key.
func (l ipsetLayout) interval(rest string, r netipx.IPRange) element {
	if l.isConcatenation() {
		return element{key: string(r.From().AsSlice()) + rest, end: string(r.To().AsSlice()) + rest}
	}
	return element{key: string(r.From().AsSlice()), end: string(r.To().Next().AsSlice())}
}

// covers reports whether a rule that names some dimensions can match. The kernel ignores those that the set lacks.
func (l ipsetLayout) covers(named byte) bool {
	return !slices.ContainsFunc(l.dims[min(named, 3):], dimension.exists)
}

func (d dimension) exists() bool { return d != 0 }
