package compose

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/overlay/driver"
)

// alias is a name that container_name or links gives to a service on a network.
type alias struct {
	*node                  // the entry that asks for it
	name, network, service string
}

var aliasSyntax = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[[:alnum:]]([\w.-]{0,61}[[:alnum:]])?$`)
})

// planAliases returns the aliases of each service. All members of a network see them, unlike Docker's links. So it
// ignores a name that would stand for two services.
func (b *builder) planAliases() map[*node][]alias {
	services, owners := b.root.get("services"), map[[2]string]string{}
	claim := func(network, name, service string) {
		id := [2]string{network, strings.ToLower(name)}
		if other, taken := owners[id]; taken && other != service {
			service = ""
		}
		owners[id] = service
	}
	var wanted []alias
	for _, key := range services.names() {
		if s := services.get(key); b.active(s) {
			wanted = append(wanted, b.wantedAliases(key, s)...)
			for _, network := range networksOf(s) {
				for _, name := range append(s.get("networks", network, "aliases").strs(), key) {
					claim(network, name, key)
				}
			}
		}
	}
	for _, a := range wanted {
		claim(a.network, a.name, a.service)
	}
	out := map[*node][]alias{}
	for _, a := range wanted {
		switch s := services.get(a.service); {
		case !aliasSyntax().MatchString(a.name) || strings.Contains(a.name, ".."):
			b.warn(a.Place, "ignored: %q is not a DNS name", a.name)
		case owners[[2]string{a.network, strings.ToLower(a.name)}] != a.service:
			b.warn(a.Place, "ignored: %s also names another service, so connect to %s", a.name, a.service)
		default:
			out[s] = append(out[s], a)
		}
	}
	return out
}

// wantedAliases returns the aliases that a service asks for, for itself and for others.
func (b *builder) wantedAliases(key string, s *node) (out []alias) {
	add := func(n *node, name, service string) {
		other, before := b.root.get("services", service), len(out)
		for _, network := range networksOf(s) {
			if other != nil && b.spend(n.Place, 1, 0) && slices.Contains(networksOf(other), network) {
				out = append(out, alias{n, name, network, service})
			}
		}
		if len(out) == before {
			b.warn(n.Place, "ignored: the networks of %s have no service %s", key, service)
		}
	}
	if n := s.get("container_name"); n.str() != "" && networkMode(s) == nil {
		add(n, n.text, key)
	}
	for _, n := range s.get("links").all() {
		service, _, _ := strings.Cut(n.text, ":")
		add(n, strings.TrimPrefix(n.text, service+":"), service)
	}
	return out
}

// addAliases appends the planned aliases after the service's key, which makes them fallbacks: see package dnsnames.
func (b *builder) addAliases(s *Service) {
	for _, a := range b.aliases[s.node] {
		network, _ := b.nameOf(a.network, b.root.get("networks", a.network))
		for i, has := range s.Spec.Networks {
			named := string(has.Network) == network && !slices.Contains(driver.Predefined(), network)
			if named && a.name != s.Spec.Name && !slices.Contains(has.Aliases, a.name) {
				s.Spec.Networks[i].Aliases = append(slices.Clip(has.Aliases), a.name)
			}
		}
	}
}
