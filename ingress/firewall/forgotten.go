package firewall

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/underlay"
)

// Closure is a general rule or policy for incoming traffic that closes a published port.
type Closure struct {
	Rule  string
	Chain Chain
	// OpenTo describes the clients that other general rules admit, such as "10.0.0.0/24" or "clients on eth1".
	OpenTo []string
}

// Forgotten returns the rule or policy that closes a port, if no rule seems to be meant for the port. Only a rule that
// names the port is, or one that admits the neighbours of its private address.
func (h Host) Forgotten(p Published) (out Closure, found bool) {
	stranger, _ := h.packets(p)
	stranger.StrangerBits = p.To.Addr().BitLen()
	for _, c := range p.filtering(h.Incoming) {
		taken, _ := c.path(stranger)
		last := taken[len(taken)-1]
		if last.action != Drop || h.namesPortIn(c, p) {
			continue
		}
		exceptions := h.exceptions(c, p)
		if p.isOnPrivateAddr() && slices.ContainsFunc(exceptions, func(s step) bool { return s.mayAdmit(p.HostIP) }) {
			continue
		}
		closure := Closure{Rule: last.name, Chain: c}
		for _, s := range exceptions {
			closure.OpenTo = append(closure.OpenTo, s.clients())
		}
		if closure.OpenTo == nil { // the exceptions of other chains open nothing then
			return closure, true
		}
		if !found {
			out, found = closure, true
		}
	}
	return out, found
}

// stepsOnAllLinks returns the steps that the clients of a port may take through a chain. outside are those on the
// interface Outside, and others those that name another interface.
func (h Host) stepsOnAllLinks(c Chain, p Published) (outside, others []step) {
	arriving, _ := h.packets(p)
	outside, _ = c.path(arriving)
	if p.HostIP.IsValid() {
		return outside, nil
	}
	for _, link := range h.otherLinks() {
		arriving.IIF = link
		taken, _ := c.path(arriving)
		others = append(others, slices.DeleteFunc(taken, func(s step) bool { return s.inputLink() == "" })...)
	}
	return outside, others
}

// namesPortIn reports whether a rule of a chain names the port, other than a ban. A rule for the other address family
// counts, too, because a client seldom has an address of each.
func (h Host) namesPortIn(c Chain, p Published) bool {
	isMeant := func(s step) bool { return s.namesPort() && !s.isBan() }
	return slices.ContainsFunc(h.Incoming, func(twin Chain) bool {
		if twin.Table != c.Table || twin.Name != c.Name || twin.Legacy != c.Legacy {
			return false
		}
		outside, others := h.stepsOnAllLinks(twin, p)
		return slices.ContainsFunc(outside, isMeant) || slices.ContainsFunc(others, isMeant)
	})
}

// exceptions returns the steps that let some clients pass a chain which drops strangers.
func (h Host) exceptions(c Chain, p Published) []step {
	outside, others := h.stepsOnAllLinks(c, p)
	acceptsRest := outside[len(outside)-1].action == Accept
	selectsClients := func(r Rule) bool { return r.BySource || r.ByLinkIndex || r.Destination.Addr().IsGlobalUnicast() }
	isOfOtherFamily := func(r Rule) bool { return r.AddrBits != 0 && r.AddrBits != p.To.Addr().BitLen() }
	var out []step
	for _, s := range slices.Concat(outside, others) {
		isForOtherLink := !names(s.inputLink(), h.Outside)
		accepts := s.action == Accept && (s.has(selectsClients) || isForOtherLink)
		// Such a rule keeps its clients from a drop, so that they reach the accept at the end.
		spares := s.action == Return && s.has(selectsClients) ||
			s.action == Drop && s.has(func(r Rule) bool { return r.SourceNegated })
		if (accepts || spares && acceptsRest) && !s.has(isOfOtherFamily) {
			out = append(out, s)
		}
	}
	return out
}

func (p Published) isOnPrivateAddr() bool {
	return p.Private || p.HostIP.IsValid() && !underlay.IsPublic(p.HostIP)
}

// inputLink returns the input interface that a step names, or "".
func (s step) inputLink() string {
	for _, r := range s.rules {
		if r.IIF != "" && !strings.HasPrefix(r.IIF, "!") {
			return r.IIF
		}
	}
	return ""
}

// admittedRange returns the addresses that an exception lets pass, or zero if they are no prefix.
func (s step) admittedRange() (out netip.Prefix) {
	for _, r := range s.rules {
		if s.action == Drop {
			out = cmp.Or(r.NotSource, out)
		} else {
			out = cmp.Or(r.Source, out)
		}
	}
	return out
}

// mayAdmit reports whether an exception may cover an address. Sets are not read, because they can be large.
func (s step) mayAdmit(a netip.Addr) bool { return !excludes(s.admittedRange(), a) }

// clients describes whom an exception lets pass.
func (s step) clients() string {
	switch admitted := s.admittedRange(); {
	case admitted.IsSingleIP():
		return admitted.Addr().String()
	case admitted.IsValid():
		return admitted.String()
	case s.inputLink() != "" && !s.has(func(r Rule) bool { return r.BySource }):
		return "clients on " + s.inputLink()
	}
	return "clients that pass " + s.name
}
