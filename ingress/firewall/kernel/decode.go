package kernel

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// The decoders in this file accept any bytes. Those of google/nftables refuse a whole chain for one expression, leave
// out the expressions that they do not know, and panic on user data that nft(8) has not written.

// attrs is a list of netlink attributes. One that is missing or has the wrong size reads as zero.
type attrs []byte

func (a attrs) at(path ...uint16) attrs { return nl.Nested(a, path...) }
func (a attrs) text(typ uint16) string  { return unix.ByteSliceToString(a.at(typ)) }
func (a attrs) value(typ uint16) []byte { return a.at(typ, unix.NFTA_DATA_VALUE) }

func (a attrs) number(typ uint16) uint32 {
	switch data := a.at(typ); len(data) {
	case 1:
		return uint32(data[0])
	case 4:
		return binary.BigEndian.Uint32(data)
	}
	return 0
}

// list returns the elements of a list.
func (a attrs) list(typ uint16) (out []attrs) {
	nl.EachAttr(a.at(typ), func(_ uint16, e []byte) { out = append(out, e) })
	return out
}

// only returns a copy with just the attributes of some types.
func (a attrs) only(types ...uint16) attrs {
	return a.filter(func(typ uint16) bool { return slices.Contains(types, typ) })
}

// without returns a copy without an attribute.
func (a attrs) without(typ uint16) attrs { return a.filter(func(t uint16) bool { return t != typ }) }

func (a attrs) filter(keep func(typ uint16) bool) (out attrs) {
	nl.EachAttr(a, func(typ uint16, data []byte) {
		if keep(typ) {
			out = nl.AppendAttr(out, typ, data)
		}
	})
	return out
}

// with returns a copy in which an attribute is set.
func (a attrs) with(typ uint16, data []byte) attrs { return nl.AppendAttr(a.without(typ), typ, data) }

func (a attrs) withText(typ uint16, s string) attrs { return a.with(typ, []byte(s+"\x00")) }

func (a attrs) withNumber(typ uint16, n uint32) attrs {
	return a.with(typ, binary.BigEndian.AppendUint32(nil, n))
}

// withVerdict is the reverse of verdict.
func (a attrs) withVerdict(typ uint16, v expr.Verdict) attrs {
	data := attrs{}.withNumber(unix.NFTA_VERDICT_CODE, uint32(v.Kind))
	if v.Chain != "" {
		data = data.withText(unix.NFTA_VERDICT_CHAIN, v.Chain)
	}
	return a.with(typ, attrs{}.with(unix.NFTA_DATA_VERDICT, data))
}

// verdict returns nil if the attribute has other data.
func (a attrs) verdict(typ uint16) *expr.Verdict {
	v := a.at(typ, unix.NFTA_DATA_VERDICT)
	if v == nil {
		return nil
	}
	code := int32(v.number(unix.NFTA_VERDICT_CODE))
	return &expr.Verdict{Kind: expr.VerdictKind(code), Chain: v.text(unix.NFTA_VERDICT_CHAIN)}
}

func decodeRule(chain *nftables.Chain, a attrs) *nftables.Rule {
	r := &nftables.Rule{Table: chain.Table, Chain: chain, UserData: a.at(unix.NFTA_RULE_USERDATA)}
	if handle := a.at(unix.NFTA_RULE_HANDLE); len(handle) == 8 {
		r.Handle = binary.BigEndian.Uint64(handle)
	}
	nl.EachAttr(a.at(unix.NFTA_RULE_EXPRESSIONS), func(_ uint16, e []byte) {
		r.Exprs = appendExpr(r.Exprs, decodeExpr(chain.Table.Family, e))
	})
	return r
}

// appendExpr joins a lower and an upper bound into a range, which some versions of nft write as two comparisons. It also
// joins a translation and its operands.
func appendExpr(list []expr.Any, e expr.Any) []expr.Any {
	switch e := e.(type) {
	case *expr.Redir:
		return appendTranslation(list, "REDIRECT", false)
	case *expr.NAT:
		return appendTranslation(list, "DNAT", e.RegAddrMin != 0)
	}
	to, ok := e.(*expr.Cmp)
	if !ok || to.Op != expr.CmpOpLte || len(list) == 0 {
		return append(list, e)
	}
	from, ok := list[len(list)-1].(*expr.Cmp)
	if !ok || from.Op != expr.CmpOpGte {
		return append(list, e)
	}
	list[len(list)-1] = &expr.Range{Op: expr.CmpOpEq, FromData: from.Data, ToData: to.Data}
	return list
}

// decodeExpr returns an expression with the fields that read needs, or nil for one that read does not know.
func decodeExpr(family nftables.TableFamily, e attrs) expr.Any {
	a := e.at(unix.NFTA_EXPR_DATA)
	switch e.text(unix.NFTA_EXPR_NAME) {
	case "counter", "last":
		return &expr.Counter{}
	case "log":
		return &expr.Log{}
	case "reject":
		return &expr.Reject{}
	case "masq":
		return &expr.Target{Name: "MASQUERADE"}
	case "redir":
		return &expr.Redir{}
	case "nat":
		if a.number(unix.NFTA_NAT_TYPE) == unix.NFT_NAT_DNAT {
			return &expr.NAT{RegAddrMin: a.number(unix.NFTA_NAT_REG_ADDR_MIN)}
		}
		return &expr.Target{Name: "SNAT"}
	case "meta":
		if a.at(unix.NFTA_META_SREG) != nil && a.number(unix.NFTA_META_KEY) == unix.NFT_META_MARK {
			return &expr.Target{Name: "MARK"}
		}
		return &expr.Meta{Key: expr.MetaKey(a.number(unix.NFTA_META_KEY))}
	case "ct":
		if a.at(unix.NFTA_CT_SREG) != nil {
			return &expr.Target{Name: "CONNMARK"}
		}
		return &expr.Ct{Key: expr.CtKey(a.number(unix.NFTA_CT_KEY)), Direction: a.number(unix.NFTA_CT_DIRECTION)}
	case "payload":
		return &expr.Payload{Base: expr.PayloadBase(a.number(unix.NFTA_PAYLOAD_BASE)),
			Offset: a.number(unix.NFTA_PAYLOAD_OFFSET), Len: a.number(unix.NFTA_PAYLOAD_LEN)}
	case "bitwise":
		return &expr.Bitwise{Mask: a.value(unix.NFTA_BITWISE_MASK)}
	case "cmp":
		return &expr.Cmp{Op: expr.CmpOp(a.number(unix.NFTA_CMP_OP)), Data: a.value(unix.NFTA_CMP_DATA)}
	case "range":
		return &expr.Range{Op: expr.CmpOp(a.number(unix.NFTA_RANGE_OP)),
			FromData: a.value(unix.NFTA_RANGE_FROM_DATA), ToData: a.value(unix.NFTA_RANGE_TO_DATA)}
	case "lookup":
		return &expr.Lookup{
			SetName:      a.text(unix.NFTA_LOOKUP_SET),
			Invert:       a.number(unix.NFTA_LOOKUP_FLAGS)&unix.NFT_LOOKUP_F_INV != 0,
			IsDestRegSet: a.at(unix.NFTA_LOOKUP_DREG) != nil,
			DestRegister: a.number(unix.NFTA_LOOKUP_DREG),
		}
	case "immediate":
		if v := a.verdict(unix.NFTA_IMMEDIATE_DATA); v != nil {
			return v
		}
		return &expr.Immediate{Data: a.value(unix.NFTA_IMMEDIATE_DATA)}
	case "target":
		return &expr.Target{Name: a.text(unix.NFTA_TARGET_NAME), Info: natRange(family, a)}
	case "match":
		return decodeMatch(family, a)
	}
	return nil
}

// decodeMatch returns a match of iptables. Without Info, it is an unknown condition.
func decodeMatch(family nftables.TableFamily, a attrs) *expr.Match {
	m := &expr.Match{Name: a.text(unix.NFTA_MATCH_NAME), Rev: a.number(unix.NFTA_MATCH_REV)}
	switch m.Name {
	case "comment":
		m.Info = new(xt.Comment(a.text(unix.NFTA_MATCH_INFO)))
	case "tcp", "udp", "conntrack", "multiport", "addrtype":
		m.Info, _ = xt.Unmarshal(m.Name, xt.TableFamily(family), m.Rev, a.at(unix.NFTA_MATCH_INFO))
	}
	return m
}

func decodeElement(a attrs) nftables.SetElement {
	return nftables.SetElement{
		Key:         a.value(unix.NFTA_SET_ELEM_KEY),
		IntervalEnd: a.number(unix.NFTA_SET_ELEM_FLAGS)&unix.NFT_SET_ELEM_INTERVAL_END != 0,
		VerdictData: a.verdict(unix.NFTA_SET_ELEM_DATA),
	}
}

// commentIn returns the comment in a rule's user data, or "". nft and iptables write records of type, length and value
// there, but the kernel takes any bytes: CrowdSec stores a bare name.
func commentIn(data []byte) string {
	for len(data) >= 2 {
		end := 2 + int(data[1])
		if end > len(data) {
			break
		}
		if userdata.Type(data[0]) == userdata.TypeComment {
			return unix.ByteSliceToString(data[2:end])
		}
		data = data[end:]
	}
	return ""
}
