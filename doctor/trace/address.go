package trace

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// address traces the path to an address. It returns false if a step fails.
func (t *tracer) address(a netip.Addr) bool {
	a = a.Unmap()
	if n, ok := t.groupNetwork(a); ok {
		return t.group(a, n)
	}
	for _, n := range t.networks {
		if s, ok := t.vipOn(n, a); ok {
			return t.vip(a, s, n)
		}
		if ep, ok := t.endpointAt(n, a); ok {
			return t.endpoint(ep, a) && t.connect(a, t.port, t.hintFor(n))
		}
		if _, ok := t.subnetOf(n, a); ok {
			if t.onMacvlan(n) {
				return t.neighbour(a, n)
			}
			if t.gateways().Has(a) {
				return t.gateway(a, n)
			}
			return t.fail("address", a.String(), fmt.Sprintf("nothing on network %s has that address", t.network(n)))
		}
	}
	for _, id := range sorted(t.set.Networks) {
		if _, ok := t.subnetOf(id, a); ok {
			if t.onMacvlan(id) {
				return t.throughHost(a, id)
			}
			if t.gateways().Has(a) && t.hasDefaultRouteInFabric() {
				return t.gateway(a, id)
			}
			who := "an address"
			if s, ok := t.vipOn(id, a); ok {
				who = "the virtual IP of service " + s.Spec.Name
			} else if ep, ok := t.endpointAt(id, a); ok {
				who = "the address of " + short(ep.TaskName)
			}
			if t.set.Networks[id].Spec.Ingress {
				return t.fail("address", a.String(), fmt.Sprintf("it is %s on network %s, which carries only published "+
					"ports: connect to such a port, or give both services a common network", who, t.network(id)))
			}
			return t.fail("address", a.String(), fmt.Sprintf("it is %s on network %s, and %s is on %s only: "+
				"networks are isolated from each other", who, t.network(id), short(t.from.Name()), t.networkNames()))
		}
	}
	return t.outside(a)
}

// gateway traces the path to the address of a bridge of this node. It leads to the host and to its published ports.
func (t *tracer) gateway(a netip.Addr, n model.NetworkID) bool {
	if !t.ok("address", fmt.Sprintf("%s is the gateway of network %s, which leads to this host", a, t.network(n))) {
		return false
	}
	if t.port != 0 && !t.egress(a) { // the fabric itself answers a ping
		return false
	}
	return t.connect(a, t.port, "the host's firewall drops traffic that arrives on swarmnet0")
}

// hasDefaultRouteInFabric reports whether the sandbox sends packets for other networks to a gateway in the fabric.
func (t *tracer) hasDefaultRouteInFabric() bool {
	return slices.ContainsFunc(t.endpointsOf(t.stack), func(ep model.PeerEndpoint) bool {
		return ep.DefaultRoute && !t.onMacvlan(ep.Network)
	})
}

const noWayOut = "no route: the address is external, and all networks of the source are internal"

// outside traces the path through the default route.
func (t *tracer) outside(a netip.Addr) bool {
	owner := t.set.Tasks[t.stack]
	if owner.Spec.NetworkMode == model.DriverNone {
		return t.fail("route", a.String(), "its service is on network none")
	}
	if t.in.Device != nil {
		logs := "see `swarmnet service logs " + owner.ServiceName + "`"
		switch device, ok := t.in.Device(t.stack, a); {
		case !ok || strings.HasPrefix(device, "eth"):
		case device == "":
			return t.fail("route", a.String(), "the tunnel is down, and nothing may bypass it: "+logs)
		default:
			found := fmt.Sprintf("%s is external: routed through the tunnel %s of %s", a, device, short(owner.Name()))
			return t.ok("route", found) && t.connect(a, t.port, "the tunnel drops it: "+logs)
		}
	}
	if !t.in.Host[t.stack] {
		i := slices.IndexFunc(t.endpointsOf(t.stack), func(ep model.PeerEndpoint) bool { return ep.DefaultRoute })
		if i < 0 || t.set.HasOnlyInternalNetworks(owner) {
			return t.fail("route", a.String(), noWayOut)
		}
		ep := t.endpointsOf(t.stack)[i]
		if t.onMacvlan(ep.Network) {
			return t.neighbour(a, ep.Network)
		}
		if !t.ok("route", fmt.Sprintf("%s is external: routed through the gateway of network %s, "+
			"with this node's source IP", a, t.network(ep.Network))) {
			return false
		}
	}
	return t.egress(a) && t.connect(a, t.port,
		"the target is down, or a firewall or route drops the packets: run `swarmnet doctor` to check this host")
}

func (t *tracer) vipOn(n model.NetworkID, a netip.Addr) (model.Service, bool) {
	for _, id := range sorted(t.set.Services) {
		if s := t.set.Services[id]; slices.Contains(s.VIPOn(n), a) {
			return s, true
		}
	}
	return model.Service{}, false
}

func (t *tracer) endpointAt(n model.NetworkID, a netip.Addr) (model.PeerEndpoint, bool) {
	for _, id := range sorted(t.set.Endpoints) {
		ep := t.set.Endpoints[id]
		if ep.Network == n && slices.ContainsFunc(ep.Addrs, func(p netip.Prefix) bool { return p.Addr().Unmap() == a }) {
			return ep, true
		}
	}
	return model.PeerEndpoint{}, false
}

func (t *tracer) subnetOf(n model.NetworkID, a netip.Addr) (model.Subnet, bool) {
	return t.set.Networks[n].SubnetOf(a)
}

// most is the maximum number of tasks of a service to test.
const most = 8

// vip tests each task of a virtual address, and then the address itself.
func (t *tracer) vip(a netip.Addr, s model.Service, n model.NetworkID) bool {
	usable := t.backends("vip", s, n)
	if len(usable) > 0 && !t.vipChoice(a, s) {
		return false
	}
	port := t.port
	if port == 0 {
		port = likelyPort(s)
	}
	for i, ep := range usable {
		if i == most {
			t.note("vip", fmt.Sprintf("%d more tasks", len(usable)-most), "they are not tested")
			break
		}
		to := ep.Addr(a.Is6())
		if !to.IsValid() || !t.endpoint(ep, to) || !t.connect(to, port, "") {
			return false
		}
	}
	return len(usable) > 0 &&
		t.connect(a, port, "the container's load balancing rules are not applied: see the daemon's log")
}

// likelyPort returns a port at which the service's tasks probably listen.
func likelyPort(s model.Service) uint16 {
	for _, p := range s.Ports {
		if p.Protocol == model.TCP {
			return p.Target
		}
	}
	return 0
}
