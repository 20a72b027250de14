package protections

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// portNumber identifies a port across versions of a spec, whatever its address.
type portNumber struct {
	protocol  model.Protocol
	published uint16
	target    uint16 // only if the published port is chosen
}

func numberOf(p model.PortSpec) portNumber {
	if p.Published == 0 {
		return targetOf(p)
	}
	return portNumber{protocol: p.Protocol, published: p.Published}
}

func targetOf(p model.PortSpec) portNumber { return portNumber{protocol: p.Protocol, target: p.Target} }

// place is a number with the addresses at which it is open.
type place struct {
	portNumber
	addrs netip.Prefix
}

func placeOf(p model.PortSpec) place { return place{numberOf(p), p.HostRange()} }

// hasAddress reports whether a port names its address, even if that is 0.0.0.0.
func hasAddress(p model.PortSpec) bool { return p.HostIP.IsValid() }

func isPublic(p model.PortSpec) bool { return !p.HostRange().IsValid() }

// covers reports whether q is published on all addresses of p.
func covers(q, p model.PortSpec) bool {
	outer, inner := q.HostRange(), p.HostRange()
	return isPublic(q) || outer.Contains(inner.Addr()) && outer.Bits() <= inner.Bits()
}

// keepAddresses returns next, in which each port that replaces stored ones on some addresses has only those. A port
// replaces those of its number. With a new number, it replaces those of its target, unless that is public already. A
// port beside the stored ones is an addition, and stays as it is.
func keepAddresses(next, stored []model.PortSpec, spellsAddress func(model.PortSpec) bool) (out []model.PortSpec, kept []Opening) {
	if !slices.ContainsFunc(stored, hasAddress) {
		return next, nil
	}
	isTaken := map[place]bool{}
	for _, p := range next {
		isTaken[placeOf(p)] = true
	}
	byNumber, byTarget := map[portNumber][]model.PortSpec{}, map[portNumber][]model.PortSpec{}
	for _, q := range stored {
		byNumber[numberOf(q)] = append(byNumber[numberOf(q)], q)
		byTarget[targetOf(q)] = append(byTarget[targetOf(q)], q)
	}
	isReplaced := map[model.PortSpec]bool{}
	for _, q := range stored {
		isReplaced[q] = !isTaken[placeOf(q)]
	}
	var narrowed []model.PortSpec
	for _, p := range next {
		before := byNumber[numberOf(p)]
		if len(before) == 0 && isPublic(p) {
			before = byTarget[targetOf(p)]
		}
		wasOpen := slices.ContainsFunc(before, func(q model.PortSpec) bool { return covers(q, p) })
		replaces := slices.ContainsFunc(before, func(q model.PortSpec) bool { return isReplaced[q] })
		if spellsAddress(p) || wasOpen || !replaces || p.HostIP.IsLoopback() {
			out = append(out, p)
			continue
		}
		for _, q := range before {
			p.Mode, p.HostIP, p.PrefixLen, p.OneFamily = q.Mode, q.HostIP, q.PrefixLen, q.OneFamily
			if isReplaced[q] && !isTaken[placeOf(p)] {
				isTaken[placeOf(p)] = true
				out, narrowed = append(out, p), append(narrowed, p)
			}
		}
	}
	if len(narrowed) == 0 {
		return next, nil
	}
	return out, []Opening{portOpening(narrowed)}
}

// portOpening describes some ports that keep their addresses. Its advice is for the first.
func portOpening(ports []model.PortSpec) Opening {
	ranges := portranges.Fold(ports)
	names := slices.Compact(ordered.Map(ranges, func(r portranges.Range) string { return r.String() + " on " + r.First.HostText() }))
	const most = 3
	what := "port " + strings.Join(names[:min(most, len(names))], ", ")
	if len(names) > most {
		what += fmt.Sprintf(" and %d more", len(names)-most)
	}
	first := ranges[0]
	published, long := "", ""
	if first.First.Published != 0 {
		published, long = first.Published(), "published="+first.Published()+","
	}
	long += fmt.Sprintf("target=%s,protocol=%s", first.Targets(), first.First.Protocol)
	if first.First.Mode == model.PublishHost {
		long += ",mode=host"
	}
	return Opening{PortAddresses, "", what, fmt.Sprintf("0.0.0.0:%s:%s/%s", published, first.Targets(), first.First.Protocol),
		fmt.Sprintf("--publish-rm %s,ip=%s --publish-add %[1]s", long, first.First.HostText())}
}
