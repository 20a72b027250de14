package privateports

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	"github.com/swarmnet/swarmnet/model"
)

const restoreAddress = "to undo that, restore the port's address"

// OfUpdate warns if the next spec of a service opens a restricted port of the current one at more addresses.
func OfUpdate(next, current model.ServiceSpec) []Warning {
	if model.OnHost(next.Networks) && !model.OnHost(current.Networks) {
		return ofMoveToHost(next.Name, current.Ports)
	}
	o := compare(next.Ports, current.Ports)
	if len(o.opened) == 0 {
		return nil
	}
	return []Warning{{
		Found:   "service " + next.Name + " " + o.String(),
		Fix:     "to undo that, " + update(next, o.undoFlags()),
		FileFix: restoreAddress,
	}}
}

// OfReplacement warns if a container of a Compose project opens a restricted port of the one that it replaces.
func OfReplacement(service string, next, current []model.PortSpec) []Warning {
	o := compare(next, current)
	if len(o.opened) == 0 {
		return nil
	}
	const fix = restoreAddress + "; if that comes from a variable, write ${NAME:?}" // Compose accepts an unset one
	return []Warning{{Found: "service " + service + " " + o.String(), Fix: fix, FileFix: fix}}
}

func ofMoveToHost(service string, current []model.PortSpec) []Warning {
	restricted := slices.DeleteFunc(slices.Clone(current), func(p model.PortSpec) bool { return !IsRestricted(p) })
	if len(restricted) == 0 {
		return nil
	}
	found := fmt.Sprintf("service %s moves to the network host, where nothing keeps %s on %s",
		service, Describe(restricted), addresses(restricted))
	const fix = "make the program listen only there"
	return []Warning{{Found: found, Fix: fix, FileFix: fix}}
}

// opening is the result of comparing two lists of ports.
type opening struct {
	// opened and others are the next ports. The first are open at addresses where they were closed.
	opened, others []model.PortSpec
	// narrowed has the opened ports with their former addresses.
	narrowed []model.PortSpec
}

func compare(next, current []model.PortSpec) (o opening) {
	if !slices.ContainsFunc(current, IsRestricted) {
		return opening{others: next}
	}
	byNumber, byTarget := map[number][]model.PortSpec{}, map[number][]model.PortSpec{}
	for _, q := range current {
		byNumber[numberOf(q)] = append(byNumber[numberOf(q)], q)
		byTarget[targetOf(q)] = append(byTarget[targetOf(q)], q)
	}
	isPublic := func(q model.PortSpec) bool { return !IsRestricted(q) }
	for _, p := range next {
		before := byNumber[numberOf(p)]
		if len(before) == 0 && isPublic(p) && !slices.ContainsFunc(byTarget[targetOf(p)], isPublic) {
			before = byTarget[targetOf(p)] // a new number makes a target public that had only restricted ports
		}
		wasOpen := slices.ContainsFunc(before, func(q model.PortSpec) bool { return covers(q, p) })
		if wasOpen || p.HostIP.IsLoopback() || !slices.ContainsFunc(before, IsRestricted) {
			o.others = append(o.others, p)
			continue
		}
		o.opened = append(o.opened, p)
		for _, q := range before {
			p.Mode, p.HostIP, p.PrefixLen = q.Mode, q.HostIP, q.PrefixLen
			o.narrowed = append(o.narrowed, p)
		}
	}
	return o
}

func targetOf(p model.PortSpec) number { return number{protocol: p.Protocol, target: p.Target} }

// covers reports whether q is published on all addresses of p.
func covers(q, p model.PortSpec) bool {
	outer, inner := q.HostRange(), p.HostRange()
	return !outer.IsValid() || outer.Contains(inner.Addr()) && outer.Bits() <= inner.Bits()
}

func (o opening) String() string {
	return fmt.Sprintf("now opens %s on %s, not only on %s",
		Describe(o.opened), addresses(o.opened), addresses(o.narrowed))
}

// undoFlags returns the flags of `service update` that give the opened ports their former addresses. It removes all
// ports of their targets, as every version of the CLI can, so the others among those are added again.
func (o opening) undoFlags() (flags []string) {
	var targets []model.PortSpec
	isRemoved := map[number]bool{}
	for _, p := range o.opened {
		targets = append(targets, model.PortSpec{Protocol: p.Protocol, Published: p.Target, Target: p.Target})
		isRemoved[targetOf(p)] = true
	}
	for _, r := range portranges.Fold(unique(targets)) {
		flags = append(flags, "--publish-rm", r.Targets()+"/"+r.First.Protocol.String())
	}
	added := slices.DeleteFunc(slices.Clone(o.others), func(p model.PortSpec) bool { return !isRemoved[targetOf(p)] })
	taken := placesOf(o.others)
	for _, p := range o.narrowed {
		if !taken[placeOf(p)] {
			taken[placeOf(p)] = true
			added = append(added, p)
		}
	}
	for _, r := range portranges.Fold(added) {
		flags = append(flags, "--publish-add", publishValue(r))
	}
	return flags
}

// publishValue returns a range as the value of --publish, for a shell.
func publishValue(r portranges.Range) string {
	p := r.First
	var options []string
	if p.Mode == model.PublishHost {
		options = append(options, "mode=host")
	}
	if p.HostIP.IsValid() {
		options = append(options, "ip="+p.HostText())
	}
	if p.Name != "" {
		options = append(options, "name='"+strings.ReplaceAll(p.Name, "'", `'\''`)+"'")
	}
	if len(options) == 0 {
		return r.String()
	}
	return fmt.Sprintf("published=%s,target=%s,protocol=%s,%s",
		r.Published(), r.Targets(), p.Protocol, strings.Join(options, ","))
}
