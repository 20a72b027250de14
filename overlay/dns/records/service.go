package records

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// Server is the server of a port, as in an SRV record (RFC 2782).
type Server struct {
	Target string // NAME.NETWORK, without a final dot
	Port   uint16
}

func compareServers(a, b Server) int {
	return cmp.Or(cmp.Compare(a.Target, b.Target), cmp.Compare(a.Port, b.Port))
}

// portOffer has the published ports of one service, and the names of their servers. Its SRV records are only built
// for a query, because thousands of ports on hundreds of tasks would give millions.
type portOffer struct {
	service model.ServiceID
	ports   []model.PortSpec
	hosts   []string // without the network's name
}

func (o portOffer) hasSamePorts(p portOffer) bool {
	return o.service == p.service && slices.Equal(o.ports, p.ports)
}

func (o portOffer) equal(p portOffer) bool {
	return o.hasSamePorts(p) && slices.Equal(o.hosts, p.hosts)
}

// portQuery is the _PORT._PROTO of a query, without the underscores.
type portQuery struct{ port, protocol string }

func (q portQuery) asksFor(p model.PortSpec) bool {
	named := strings.EqualFold(p.Name, q.port) || strconv.Itoa(int(p.Target)) == q.port
	return named && p.Protocol.String() == q.protocol
}

// Services resolves _PORT._PROTO.NAME. PORT is the name of a published port or the task's port number. NAME means the
// same as in Lookup. The servers have no particular order.
func (r *Records) Services(c Client, name string) ([]Server, bool) {
	query, name, ok := cutPortQuery(name)
	if !ok {
		return nil, false
	}
	m := r.resolve(c, name)
	if m.entry == nil {
		return nil, false
	}
	return m.servers(query)
}

// cutPortQuery splits _PORT._PROTO.NAME.
func cutPortQuery(whole string) (query portQuery, name string, ok bool) {
	rest, hasPort := strings.CutPrefix(whole, "_")
	query.port, rest, _ = strings.Cut(rest, "._")
	query.protocol, name, ok = strings.Cut(rest, ".")
	return query, name, ok && hasPort && query.port != ""
}

// servers returns the servers of a port. A published port is known even while it has no server.
func (m match) servers(query portQuery) (servers []Server, known bool) {
	for _, o := range m.offers {
		targets := map[uint16]bool{} // several published ports may lead to the same one
		for _, p := range o.ports {
			if query.asksFor(p) {
				targets[p.Target], known = true, true
			}
		}
		for target := range targets {
			for _, host := range o.hosts {
				servers = append(servers, Server{strings.ToLower(host) + m.zone.suffix, target})
			}
		}
	}
	slices.SortFunc(servers, compareServers)
	return slices.Compact(servers), known
}

// addPorts adds the published ports of a service to the entry of one of its names. hosts are the names of the servers.
func (e *entry) addPorts(s model.Service, hosts []string) {
	if len(s.Ports) == 0 {
		return
	}
	at := slices.IndexFunc(e.offers, func(o portOffer) bool { return o.service == s.ID })
	if at < 0 {
		at, e.offers = len(e.offers), append(e.offers, portOffer{service: s.ID, ports: s.Ports})
	}
	e.offers[at].hosts = append(e.offers[at].hosts, hosts...)
}

// patchOffers returns the offers of a name that only one service has, with the difference between the hosts of was and
// is. It returns false if the ports differ, too.
func patchOffers(whole, was, is []portOffer) ([]portOffer, bool) {
	if !slices.EqualFunc(whole, was, portOffer.hasSamePorts) || !slices.EqualFunc(whole, is, portOffer.hasSamePorts) {
		return nil, false
	}
	if len(whole) == 0 {
		return nil, true
	}
	patched, ok := whole[0], false
	patched.hosts, ok = ordered.PatchValues(patched.hosts, was[0].hosts, is[0].hosts, strings.Compare)
	return []portOffer{patched}, ok
}
