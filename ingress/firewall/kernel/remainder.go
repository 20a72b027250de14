package kernel

import (
	"bytes"
	"context"
	"encoding/binary"
	"net/netip"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// ChainsForClient is like AllChains, but also reads whether the rules' sets of addresses contain a client. A chain that
// cannot be read has the error in Unreadable.
func ChainsForClient(ctx context.Context, ns *netns.Handle, hook Hook, client netip.Addr) (out []firewall.Chain, err error) {
	err = eachBase(ns, hook, func(b base) error {
		c := b.readAll()
		c.SourceSets = b.sourceSets(c, []netip.Prefix{netip.PrefixFrom(client, client.BitLen())})
		out = append(out, c)
		return nil
	})
	if name := legacyChains[hook]; name != "" && usesLegacy(ns, client.Is6()) {
		c, _ := legacyChain(ctx, ns, client.Is6(), name)
		out = append(out, c)
	}
	return out, err
}

// withRemainder sets Remainder and AddrBits of a rule that was read from these expressions.
func withRemainder(r firewall.Rule, exprs []expr.Any) firewall.Rule {
	r.Remainder = firewall.Holds
	var loads []expr.Any // since the last comparison; several make a concatenation
	var mask []byte
	compared := map[loaded]bool{}
	for _, e := range exprs {
		result, in := firewall.Undecided, unknown
		if len(loads) == 1 {
			in = load(loads[0])
		}
		switch e := e.(type) {
		case *expr.Counter, *expr.Log, *expr.Verdict, *expr.Reject, *expr.Target:
			continue
		case *expr.Meta, *expr.Ct, *expr.Payload:
			loads, mask = append(loads, e), nil
			continue
		case *expr.Bitwise:
			mask = e.Mask
			continue
		case *expr.Cmp:
			result = comparisonHolds(&r, in, mask, e)
		case *expr.Range:
			result = holdsIf(in == destPort && portRange(new(firewall.Rule), in, e))
		case *expr.Lookup:
			result = holdsIf((in == source4 || in == source6) && mask == nil && !e.IsDestRegSet)
		case *expr.Match:
			result = matchHolds(e)
		}
		if compared[in] && in != unknown && in != protocol && result == firewall.Holds {
			result = firewall.Undecided // the rule has only the last of these conditions
		}
		r.Remainder = r.Remainder.And(result)
		compared[in], loads, mask = true, nil, nil
	}
	return r
}

func holdsIf(isKnown bool) firewall.Remainder {
	if isKnown {
		return firewall.Holds
	}
	return firewall.Undecided
}

// comparisonHolds returns Holds for a comparison that the rule's other fields describe.
func comparisonHolds(r *firewall.Rule, in loaded, mask []byte, e *expr.Cmp) firewall.Remainder {
	var alone firewall.Rule
	switch isKnown := condition(&alone, in, mask, e); {
	case in == ipVersion && e.Op == expr.CmpOpEq && len(e.Data) > 0:
		r.AddrBits = map[byte]int{unix.NFPROTO_IPV4: 32, unix.NFPROTO_IPV6: 128}[e.Data[0]]
		return holdsIf(r.AddrBits != 0)
	case in == originalPort:
		return holdsIf(alone.OriginalPorts != [2]uint16{})
	case in == ctState && !isKnown:
		hasAnyBit := e.Op == expr.CmpOpNeq && len(mask) == 4 && len(bytes.Trim(e.Data, "\x00")) == 0
		isNew := e.Op == expr.CmpOpEq && len(e.Data) == 4 && binary.NativeEndian.Uint32(e.Data) == stateNew
		return holdsIf(hasAnyBit || isNew)
	default:
		return holdsIf(isKnown || alone.Source.IsValid() || alone.NotSource.IsValid() || alone.Destination.IsValid())
	}
}

// matchHolds decides the matches of iptables that every packet meets under ufw.
func matchHolds(m *expr.Match) firewall.Remainder {
	switch info := m.Info.(type) {
	case *xt.AddrTypeV1:
		if info.Source == 0 && info.Flags == 0 {
			return holdsIf(info.Dest&uint16(xt.AddrTypeLocal) != 0)
		}
	case *xt.ConntrackMtinfo3:
		return holdsIf(info.MatchFlags == uint16(xt.ConntrackState) && info.InvertFlags == 0)
	}
	if m.Name == "rt" { // IPv6's routing header
		return firewall.Fails
	}
	return holdsIf(match(new(firewall.Rule), m))
}
