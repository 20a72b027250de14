package records

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// Server is the server of a port, as in an SRV record (RFC 2782).
type Server struct {
	Target string // NAME.NETWORK, without a final dot
	Port   uint16
}

func compareServers(a, b Server) int {
	return cmp.Or(cmp.Compare(a.Target, b.Target), cmp.Compare(a.Port, b.Port))
}

// Services resolves _PORT._PROTO.NAME for a sandbox on the given networks. PORT is the name of a published port or
// the task's port number. As in Lookup, the first network takes precedence. The servers have no particular order.
func (r *Records) Services(networks []swarmnet.NetworkID, name string) ([]Server, bool) {
	name = r.portKeyOf(networks, name)
	for _, id := range networks {
		if z := r.zones[id]; z != nil {
			if s, ok := z.findServers(name); ok {
				return s, true
			}
		}
	}
	for _, id := range networks {
		if z := r.zones[id]; z != nil {
			if bare, ok := strings.CutSuffix(name, z.suffix); ok {
				if s, ok := z.findServers(bare); ok {
					return s, true
				}
			}
		}
	}
	return nil, false
}

// addPorts adds the published ports of a service under one of its names. targets are the names of the servers.
func (z *zone) addPorts(s swarmnet.Service, name string, targets []string) {
	for _, p := range s.Ports {
		port := strconv.Itoa(int(p.Target))
		for _, label := range slices.Compact([]string{port, p.Name}) {
			if label == "" {
				continue
			}
			key := strings.ToLower("_" + label + "._" + p.Protocol.String() + "." + name)
			all := z.servers[key]
			for _, t := range targets {
				all = append(all, Server{strings.ToLower(t) + z.suffix, p.Target})
			}
			z.servers[key] = all
		}
	}
}
