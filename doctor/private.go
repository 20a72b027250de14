package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// privatePorts says where the private ports are open. A node without an address in their range is healthy.
func privatePorts(f Facts) (out []Finding) {
	for _, r := range f.Objects.Private {
		where := fmt.Sprintf("closed, because this node has no address in %s", r.Range)
		if len(r.At) > 0 {
			where = "open only at " + strings.Join(ordered.Map(r.At, ingress.HostAddr.String), ", ")
		}
		ports := some(ordered.Map(r.Ports, ingress.PortKey.String))
		out = append(out, Finding{"private-port", OK, ports + ": " + where, ""})
	}
	return out
}

// hasOutside reports whether the address of a private port is on the interface of clients from the internet.
func (f Facts) hasOutside(addr netip.Addr) bool {
	outside := ingress.HostAddr{Addr: addr, Interface: f.outside()}
	return slices.ContainsFunc(f.Objects.Private, func(r ingress.PrivateRange) bool { return slices.Contains(r.At, outside) })
}
