package kernel

import (
	"bytes"
	"encoding/binary"
	"errors"
	"unsafe"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// The kernel lists a table of iptables-legacy as a sequence of struct ipt_entry or ip6t_entry, each with its matches and
// a target (linux/netfilter_ipv4/ip_tables.h, linux/netfilter/x_tables.h). nftables can run those matches unchanged. So
// this file converts a table to the expressions that iptables-nft would have written.

// legacyPriorities has the tables that can filter incoming packets (linux/netfilter_ipv4.h).
var legacyPriorities = map[string]int32{"mangle": -150, "filter": 0, "security": 50}

// legacyInputTables returns the tables of iptables-legacy that are in use, and can filter incoming packets.
func legacyInputTables(ns *netns.Handle) (out []nft.TableID) {
	for _, family := range []nft.Family{nft.IPv4, nft.IPv6} {
		for _, name := range LegacyTables(ns, family == nft.IPv6) {
			if _, filters := legacyPriorities[name]; filters {
				out = append(out, nft.TableID{Family: family, Name: name})
			}
		}
	}
	return out
}

// legacyInfo is struct ipt_getinfo. Entry has the offset of each hook's first rule, and Underflow that of its policy.
type legacyInfo struct {
	Name             [32]byte
	ValidHooks       uint32
	Entry, Underflow [5]uint32
	Entries, Size    uint32
}

func readLegacyTable(ns *netns.Handle, id nft.TableID) (t inputTable) {
	var info legacyInfo
	var entries []byte
	err := ns.Do(func() (err error) {
		const attempts = 3
		for range attempts {
			if info, entries, err = getLegacyEntries(id); !errors.Is(err, unix.EAGAIN) { // the table has changed its size
				break
			}
		}
		return err
	})
	if err == nil {
		t, err = parseLegacyTable(id, int(info.Entry[unix.NF_INET_LOCAL_IN]), int(info.Underflow[unix.NF_INET_LOCAL_IN]), entries)
	}
	if err != nil {
		return inputTable{id: id, legacy: true, err: err}
	}
	return t
}

func getLegacyEntries(id nft.TableID) (info legacyInfo, entries []byte, err error) {
	const getInfo, getEntries = 64, 65 // IPT_SO_GET_INFO, IPT_SO_GET_ENTRIES
	domain, level := unix.AF_INET, unix.IPPROTO_IP
	if id.Family == nft.IPv6 {
		domain, level = unix.AF_INET6, unix.IPPROTO_IPV6
	}
	fd, err := unix.Socket(domain, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return info, nil, err
	}
	defer unix.Close(fd)
	get := func(option uintptr, buf unsafe.Pointer, size uint32) error {
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), option, uintptr(buf),
			uintptr(unsafe.Pointer(&size)), 0)
		if errno != 0 {
			return errno
		}
		return nil
	}
	copy(info.Name[:], id.Name)
	if err := get(getInfo, unsafe.Pointer(&info), uint32(unsafe.Sizeof(info))); err != nil {
		return info, nil, err
	}
	const header = 40 // of struct ipt_get_entries: the name, the size and padding
	buf := make([]byte, header+info.Size)
	copy(buf, info.Name[:])
	binary.NativeEndian.PutUint32(buf[len(info.Name):], info.Size)
	return info, buf[header:], get(getEntries, unsafe.Pointer(&buf[0]), uint32(len(buf)))
}

// legacyLayout has the offsets in an entry, and in the IP header, of a family.
type legacyLayout struct {
	addrLen, flags, targetOffset, size int
	saddrInHeader                      uint32
	gotoFlag                           byte
}

var legacyLayouts = map[nft.Family]legacyLayout{
	nft.IPv4: {addrLen: 4, flags: 82, targetOffset: 88, size: 112, saddrInHeader: 12, gotoFlag: 2},
	nft.IPv6: {addrLen: 16, flags: 131, targetOffset: 140, size: 168, saddrInHeader: 8, gotoFlag: 4},
}

// legacyEntry is a rule, a policy, or the head of a chain.
type legacyEntry struct {
	offset     int
	header     []byte
	extensions []legacyExtension // the matches, and then the target
}

// legacyExtension is a struct xt_entry_match or xt_entry_target.
type legacyExtension struct {
	name     string
	revision byte
	data     []byte
}

var errMalformed = errors.New("the kernel's listing is malformed")

func splitLegacyEntries(l legacyLayout, all []byte) (out []legacyEntry, err error) {
	const extensionHeader = 32
	for offset := 0; offset < len(all); {
		rest := all[offset:]
		if len(rest) < l.size {
			return nil, errMalformed
		}
		size := int(binary.NativeEndian.Uint16(rest[l.targetOffset+2:]))
		if size <= l.size || size > len(rest) {
			return nil, errMalformed
		}
		e := legacyEntry{offset: offset, header: rest[:l.size]}
		for rest = rest[l.size:size]; len(rest) > 0; {
			if len(rest) < extensionHeader {
				return nil, errMalformed
			}
			n := int(binary.NativeEndian.Uint16(rest))
			if n < extensionHeader || n > len(rest) {
				return nil, errMalformed
			}
			e.extensions = append(e.extensions, legacyExtension{unix.ByteSliceToString(rest[2:31]), rest[31], rest[extensionHeader:n]})
			rest = rest[n:]
		}
		out, offset = append(out, e), offset+size
	}
	return out, nil
}

func (e legacyEntry) target() legacyExtension { return e.extensions[len(e.extensions)-1] }

// parseLegacyTable converts the chain INPUT, which lies between two offsets, and the chains of the administrator.
func parseLegacyTable(id nft.TableID, input, policy int, all []byte) (inputTable, error) {
	const base = "INPUT"
	layout := legacyLayouts[id.Family]
	entries, err := splitLegacyEntries(layout, all)
	if err != nil {
		return inputTable{}, err
	}
	chainAt := map[int]string{input: base} // by the offset of its first rule
	for i := 1; i < len(entries); i++ {
		if head := entries[i-1].target(); head.name == "ERROR" {
			chainAt[entries[i].offset] = unix.ByteSliceToString(head.data)
		}
	}
	t := inputTable{id: id, legacy: true}
	chains, chain := map[string][][]attrs{}, ""
	for _, e := range entries {
		if name, begins := chainAt[e.offset]; begins {
			chain = name
		}
		switch {
		case e.offset == policy:
			t.bases, chain = []inputChain{{base, e.verdict(layout, chainAt).Kind != expr.VerdictAccept, legacyPriorities[id.Name]}}, ""
		case chain != "" && e.target().name != "ERROR":
			chains[chain] = append(chains[chain], e.exprs(id.Family, chainAt))
		}
	}
	t.rules = func(chain string) ([][]attrs, error) { return chains[chain], nil }
	return t, nil
}

// verdict returns the verdict of an entry with the standard target.
func (e legacyEntry) verdict(l legacyLayout, chainAt map[int]string) expr.Verdict {
	var code int32
	_, _ = binary.Decode(e.target().data, binary.NativeEndian, &code)
	const accept, leave = -2, -5 // -NF_ACCEPT - 1, XT_RETURN
	chain, isChain := chainAt[int(code)]
	switch {
	case code == accept:
		return expr.Verdict{Kind: expr.VerdictAccept}
	case code == leave:
		return expr.Verdict{Kind: expr.VerdictReturn}
	case code < 0:
		return expr.Verdict{Kind: expr.VerdictDrop}
	case !isChain: // a rule without a target leads to the next one
		return expr.Verdict{Kind: expr.VerdictContinue}
	case e.header[l.flags]&l.gotoFlag != 0:
		return expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}
	}
	return expr.Verdict{Kind: expr.VerdictJump, Chain: chain}
}

func (e legacyEntry) exprs(family nft.Family, chainAt map[int]string) (out []attrs) {
	out = marshal(family, e.conditions(family)...)
	for i, x := range e.extensions {
		// NFTA_TARGET_* have the same numbers.
		a := attrs{}.withText(unix.NFTA_MATCH_NAME, x.name).withNumber(unix.NFTA_MATCH_REV, uint32(x.revision)).
			with(unix.NFTA_MATCH_INFO, x.data)
		switch {
		case i < len(e.extensions)-1:
			out = append(out, newExpr("match", a))
		case x.name != "":
			out = append(out, newExpr("target", a))
		default:
			out = append(out, verdictExpr(e.verdict(legacyLayouts[family], chainAt)))
		}
	}
	return out
}

// conditions converts the entry's struct ipt_ip or ip6t_ip6: addresses, their masks, interfaces, their masks, and the
// protocol.
func (e legacyEntry) conditions(family nft.Family) (out []expr.Any) {
	const notIIF, notOIF, notSource, notDestination, notFragment, notProtocol = 0x01, 0x02, 0x08, 0x10, 0x20, 0x40 // IPT_INV_*
	const reg = unix.NFT_REG_1
	l := legacyLayouts[family]
	compare := func(negation byte, data []byte) *expr.Cmp {
		if e.header[l.flags+1]&negation != 0 {
			return &expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: data}
		}
		return &expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: data}
	}
	masked := func(offset uint32, mask []byte) []expr.Any {
		n := uint32(len(mask))
		return []expr.Any{&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: n},
			&expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: n, Mask: mask, Xor: make([]byte, n)}}
	}
	interfaces := e.header[4*l.addrLen:]
	for i, key := range []expr.MetaKey{expr.MetaKeyIIFNAME, expr.MetaKeyOIFNAME} {
		name, mask := interfaces[i*unix.IFNAMSIZ:], interfaces[(i+2)*unix.IFNAMSIZ:][:unix.IFNAMSIZ]
		if n := len(bytes.TrimRight(mask, "\x00")); n > 0 {
			out = append(out, &expr.Meta{Key: key, Register: reg}, compare([]byte{notIIF, notOIF}[i], name[:n]))
		}
	}
	if proto := binary.NativeEndian.Uint16(interfaces[4*unix.IFNAMSIZ:]); proto != 0 {
		out = append(out, &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg}, compare(notProtocol, []byte{byte(proto)}))
	}
	for i, negation := range []byte{notSource, notDestination} {
		addr, mask := e.header[i*l.addrLen:][:l.addrLen], e.header[(i+2)*l.addrLen:][:l.addrLen]
		if len(bytes.Trim(mask, "\x00")) > 0 {
			out = append(append(out, masked(l.saddrInHeader+uint32(i*l.addrLen), mask)...), compare(negation, addr))
		}
	}
	const laterFragments = 1 // IPT_F_FRAG
	if family == nft.IPv4 && e.header[l.flags]&laterFragments != 0 {
		hasOffset := &expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: []byte{0, 0}}
		if e.header[l.flags+1]&notFragment != 0 {
			hasOffset.Op = expr.CmpOpEq
		}
		out = append(append(out, masked(6, []byte{0x1f, 0xff})...), hasOffset)
	}
	return out
}
