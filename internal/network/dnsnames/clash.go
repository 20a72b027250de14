package dnsnames

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// claim is a name of a service on a network.
type claim struct {
	name           string // lower case
	service, stack string
	network        swarmnet.NetworkID
	fallback       bool
}

func claimsOf(s *swarmnet.ServiceSpec) (out []claim) {
	for _, a := range s.Networks {
		add := func(fallback bool, names ...string) {
			for _, name := range names {
				out = append(out, claim{strings.ToLower(name), s.Name, s.Labels[LabelStack], a.Network, fallback})
			}
		}
		regular, fallbacks := Split(s, a.Aliases)
		add(false, s.Name)
		add(false, regular...)
		add(true, fallbacks...)
	}
	return out
}

// Index has the names of some services.
type Index struct {
	claims  map[string][]claim             // by name
	joined  map[[2]swarmnet.NetworkID]bool // pairs of networks that one service is on, so it resolves the names of both
	earlier *Index                         // its clashes cause no warning; it may be nil
}

// NewIndex returns the index of services. All must refer to a network in the same way, by its name or by its id.
func NewIndex(services []swarmnet.ServiceSpec) Index {
	x := Index{claims: map[string][]claim{}, joined: map[[2]swarmnet.NetworkID]bool{}}
	for _, s := range services {
		for _, c := range claimsOf(&s) {
			x.claims[c.name] = append(x.claims[c.name], c)
		}
		for _, a := range s.Networks {
			for _, b := range s.Networks {
				x.joined[[2]swarmnet.NetworkID{a.Network, b.Network}] = true
			}
		}
	}
	return x
}

// Since returns an index that warns only of the clashes that an earlier one does not have.
func (x Index) Since(earlier Index) Index {
	x.earlier = &earlier
	return x
}

// meet reports whether both claims exist, and some service resolves both.
func (x Index) meet(a, b claim) bool {
	exist := slices.Contains(x.claims[a.name], a) && slices.Contains(x.claims[b.name], b)
	return exist && x.joined[[2]swarmnet.NetworkID{a.network, b.network}]
}

// Hidden returns a warning for each name that a service takes from another one's fallback, or loses in that way.
func (x Index) Hidden(s *swarmnet.ServiceSpec) []string {
	return x.warnings(s, func(own, other claim) string {
		visible := x.joined[[2]swarmnet.NetworkID{own.network, other.network}]
		if !visible || own.fallback == other.fallback {
			return ""
		}
		if own.network != other.network {
			return fmt.Sprintf("services %s and %s have the name %s on different networks, so clients on both "+
				"may reach the wrong one: use the full names", own.service, other.service, own.name)
		}
		const text = "the name %s resolves to service %s, not to %s, whose alias from container_name or links " +
			"is only a fallback: clients of %[3]s should use its full name"
		if own.fallback {
			return fmt.Sprintf(text, own.name, other.service, own.service)
		}
		return fmt.Sprintf(text, own.name, own.service, other.service)
	})
}

// Shared returns a warning for each name that resolves both to a service and to one outside its stack.
func (x Index) Shared(s *swarmnet.ServiceSpec) []string {
	return x.warnings(s, func(own, other claim) string {
		equals := own.network == other.network && own.fallback == other.fallback
		if !equals || own.stack == other.stack {
			return ""
		}
		return fmt.Sprintf("on network %s, the name %s also resolves to service %s, so clients reach either: "+
			"connect to %s, or rename one", own.network, own.name, other.service, own.service)
	})
}

// warnings compares each claim of a service with those of others to the same name, until describe returns a text.
func (x Index) warnings(s *swarmnet.ServiceSpec, describe func(own, other claim) string) (out []string) {
	for _, own := range claimsOf(s) {
		for _, other := range x.claims[own.name] {
			known := x.earlier != nil && x.earlier.meet(own, other)
			if other.service == own.service || known {
				continue
			}
			if text := describe(own, other); text != "" {
				out = append(out, text)
				break
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
