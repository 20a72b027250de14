package kernel

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// clause is a condition or statement of a rule: some expressions that load registers, and one that uses them.
type clause []attrs

// role is the part that an expression plays in its rule.
type role uint8

const (
	loads    role = iota // fills or changes a register
	tests                // is a condition
	updates              // changes state that other rules read, and may be a condition, too
	observes             // counts, logs, or changes something that decides nothing here
	marks                // sets a mark
	decides              // is a verdict, or looks one up
	drops                // rejects
	// These two cannot be repeated before NAT.
	unknownCondition // depends on a route, a socket or the like
	unknownVerdict   // leaves the decision to a program or to another part of the kernel
)

func exprName(e attrs) string { return e.text(unix.NFTA_EXPR_NAME) }
func exprData(e attrs) attrs  { return e.at(unix.NFTA_EXPR_DATA) }

func newExpr(name string, data attrs) attrs {
	return attrs{}.withText(unix.NFTA_EXPR_NAME, name).with(unix.NFTA_EXPR_DATA, data)
}

func verdictExpr(v expr.Verdict) attrs {
	return newExpr("immediate",
		attrs{}.withNumber(unix.NFTA_IMMEDIATE_DREG, unix.NFT_REG_VERDICT).withVerdict(unix.NFTA_IMMEDIATE_DATA, v))
}

// label returns the name of an expression, or that of its match or target of iptables.
func label(e attrs) string {
	switch name := exprName(e); name {
	case "match":
		return exprData(e).text(unix.NFTA_MATCH_NAME)
	case "target":
		return exprData(e).text(unix.NFTA_TARGET_NAME)
	default:
		return name
	}
}

// splitClauses splits the expressions of a rule.
func splitClauses(exprs []attrs) (out []clause) {
	start := 0
	for i, e := range exprs {
		r := roleOf(e)
		mayLoad := r == loads || r == unknownCondition && exprName(e) != "match"
		if !mayLoad || i == len(exprs)-1 {
			out, start = append(out, exprs[start:i+1]), i+1
		}
	}
	return out
}

func (c clause) last() attrs { return c[len(c)-1] }

// The tables below list what is known to work before NAT as it does at the hook input. So anything new is unknown.
var (
	exprRoles = roles(map[role]string{
		loads:          "bitwise byteorder fib hash numgen osf xfrm",
		tests:          "cmp range limit connlimit",
		updates:        "dynset",
		observes:       "counter last log notrack dup",
		drops:          "reject",
		unknownVerdict: "queue synproxy",
	})
	matchRoles = roles(map[role]string{
		tests: `addrtype ah connbytes connlabel connlimit connmark conntrack cpu dccp devgroup dscp dst ecn esp eui64 frag
			geoip hashlimit hbh helper hl icmp icmp6 iprange ipv6header length limit mac mark mh multiport osf physdev pkttype
			policy rt sctp set state statistic string tcp tcpmss time tos ttl u32 udp udplite`,
		updates:  "recent",
		observes: "comment nfacct",
	})
	targetRoles = roles(map[role]string{
		updates:  "SET",
		observes: "AUDIT CHECKSUM CONNSECMARK DSCP ECN HL IDLETIMER LED LOG NFLOG RATEEST SECMARK TCPMSS TCPOPTSTRIP TEE TOS TTL",
		marks:    "CONNMARK HMARK MARK",
		drops:    "REJECT TARPIT",
	})
	// unknownMetaKeys depend on a socket or a route. The gate uses the priority itself.
	unknownMetaKeys = []uint32{
		unix.NFT_META_SKUID, unix.NFT_META_SKGID, unix.NFT_META_CGROUP, unix.NFT_META_RTCLASSID, unix.NFT_META_SECMARK,
		unix.NFT_META_PRIORITY,
	}
)

func roles(names map[role]string) map[string]role {
	out := map[string]role{}
	for r, list := range names {
		for name := range strings.FieldsSeq(list) {
			out[name] = r
		}
	}
	return out
}

func roleOf(e attrs) role {
	a := exprData(e)
	listed := func(in map[string]role, otherwise role) role {
		if r, ok := in[label(e)]; ok {
			return r
		}
		return otherwise
	}
	// access is for an expression that either reads a field, or sets it from a register.
	access := func(sourceRegister uint16) role {
		switch {
		case a.at(sourceRegister) == nil:
			return loads
		case concernsMark(e):
			return marks
		}
		return observes
	}
	switch exprName(e) {
	case "match":
		return listed(matchRoles, unknownCondition)
	case "target":
		return listed(targetRoles, unknownVerdict)
	case "meta":
		r := access(unix.NFTA_META_SREG)
		if r == loads && slices.Contains(unknownMetaKeys, a.number(unix.NFTA_META_KEY)) {
			return unknownCondition
		}
		return r
	case "ct":
		return access(unix.NFTA_CT_SREG)
	case "payload":
		return access(unix.NFTA_PAYLOAD_SREG)
	case "exthdr":
		const sourceRegister = 7 // NFTA_EXTHDR_SREG
		if a.at(unix.NFTA_EXTHDR_DREG) == nil && a.at(sourceRegister) == nil {
			return observes // it strips an option
		}
		return access(sourceRegister)
	case "immediate":
		if a.verdict(unix.NFTA_IMMEDIATE_DATA) != nil {
			return decides
		}
		return loads
	case "lookup":
		switch {
		case a.at(unix.NFTA_LOOKUP_DREG) == nil:
			return tests
		case a.number(unix.NFTA_LOOKUP_DREG) == unix.NFT_REG_VERDICT:
			return decides
		}
		return loads
	case "objref":
		const counter, helper, limit, connLimit, timeout = 1, 3, 4, 5, 7 // NFT_OBJECT_*
		switch a.number(unix.NFTA_OBJREF_IMM_TYPE) {
		case counter, helper, timeout:
			return observes
		case limit, connLimit:
			return tests
		}
	}
	return listed(exprRoles, unknownCondition)
}

// concernsMark reports whether an expression reads or sets the mark of the packet or of its connection.
func concernsMark(e attrs) bool {
	switch exprName(e) {
	case "meta":
		return exprData(e).number(unix.NFTA_META_KEY) == unix.NFT_META_MARK
	case "ct":
		return exprData(e).number(unix.NFTA_CT_KEY) == unix.NFT_CT_MARK
	case "match":
		return label(e) == "mark" || label(e) == "connmark"
	}
	return false
}

// knownValue returns the value that a clause's last expression gets for all packets of a conntrack state, if the
// clause looks only at that state, or at whether the destination is translated. For a program of the host, it never is.
func (c clause) knownValue(state uint32) (value []byte, known bool) {
	if len(c) < 2 || len(c) > 3 || exprName(c[0]) != "ct" {
		return nil, false
	}
	mask, xor := ^uint32(0), uint32(0)
	if len(c) == 3 {
		m, x := exprData(c[1]).value(unix.NFTA_BITWISE_MASK), exprData(c[1]).value(unix.NFTA_BITWISE_XOR)
		if exprName(c[1]) != "bitwise" || len(m) != 4 || len(x) != 4 {
			return nil, false
		}
		mask, xor = binary.NativeEndian.Uint32(m), binary.NativeEndian.Uint32(x)
	}
	switch key := exprData(c[0]).number(unix.NFTA_CT_KEY); {
	case key == unix.NFT_CT_STATE:
		return binary.NativeEndian.AppendUint32(nil, state&mask^xor), true
	case key == unix.NFT_CT_STATUS && mask == statusDNAT:
		return binary.NativeEndian.AppendUint32(nil, xor), true
	}
	return nil, false
}
