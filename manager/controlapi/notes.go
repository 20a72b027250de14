package controlapi

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// noteFinder finds the settings of a service that may not do what the user expects. Only answers to changes have these
// notes, so lists do not pay for them.
type noteFinder struct {
	v *state.State
	// inDeploy is set for a service from a stack file. A healthy stack gets no note, so its ordinary choices get none.
	inDeploy bool
}

// ofChange returns the notes that a spec has and its predecessor had not. was is nil for a new service.
func (f noteFinder) ofChange(spec model.ServiceSpec, was *model.ServiceSpec) []string {
	notes := f.of(spec)
	if was == nil || len(notes) == 0 {
		return notes
	}
	known := f.of(*was)
	return slices.DeleteFunc(notes, func(note string) bool { return slices.Contains(known, note) })
}

func (f noteFinder) of(s model.ServiceSpec) []string {
	if s.IsRun() { // it has the settings of its service
		return nil
	}
	networks := f.networksOf(s)
	return slices.Concat(f.privateAddress(s), f.ipv4Only(s, networks), f.clashes(networks), f.policy(s), f.balancing(s))
}

// networksOf returns the networks of a service. If it has a port on the routing mesh, the ingress network comes last.
func (f noteFinder) networksOf(s model.ServiceSpec) (networks []model.Network) {
	for _, a := range s.Networks {
		if n, ok := f.v.Network(a.Network); ok {
			networks = append(networks, n)
		}
	}
	if ingress, ok := f.v.IngressNetwork(); ok && s.PublishesIngress() {
		networks = append(networks, ingress)
	}
	return networks
}

// findNode returns a node whose description meets a condition, or nil.
func (f noteFinder) findNode(meets func(*model.NodeDescription) bool) *model.Node {
	for n := range f.v.Shared().Nodes() {
		if meets(&n.Description) {
			return n
		}
	}
	return nil
}

// privateAddress notes a private port on one address, which may be a mistyped floating IP.
func (f noteFinder) privateAddress(s model.ServiceSpec) []string {
	if f.inDeploy && !f.hasFloatingIPs() {
		return nil
	}
	for _, p := range s.Ports {
		onOneAddress := p.IsPrivate() && p.HostRange().IsSingleIP() && !p.HostIP.IsLoopback()
		hasIt := func(d *model.NodeDescription) bool { return d.VTEP == p.HostIP || d.LocalAddr == p.HostIP }
		if onOneAddress && f.findNode(hasIt) == nil {
			return []string{p.HostIP.String() + " is no floating IP, so its ports are private: " +
				"only a node with that address opens them"}
		}
	}
	return nil
}

func (f noteFinder) hasFloatingIPs() bool {
	for range f.v.FloatingAddresses() {
		return true
	}
	return false
}

// ipv4Only notes published ports that IPv6 clients cannot reach. Ports lead to the network with the tasks' default route.
func (f noteFinder) ipv4Only(s model.ServiceSpec, networks []model.Network) []string {
	mayHaveIPv6Clients := func(p model.PortSpec) bool { return !p.IsPrivate() && !p.IsOneFamily() || p.HostIP.Is6() }
	if !slices.ContainsFunc(s.Ports, mayHaveIPv6Clients) {
		return nil
	}
	hasIPv6 := func(n model.Network) bool { return n.Spec.IPv6 || slices.Contains(n.Families(), true) }
	own := slices.DeleteFunc(slices.Clone(networks), func(n model.Network) bool { return n.Spec.Ingress })
	if f.inDeploy && !slices.ContainsFunc(own, hasIPv6) { // IPv4 alone is the default of a stack file
		return nil
	}
	route := model.ServiceRouteNetwork(own, model.RouteNeeds{Ports: true, IPv6: true})
	way := slices.DeleteFunc(slices.Clone(networks), func(n model.Network) bool { return n.ID != route && !n.Spec.Ingress })
	lacking := slices.IndexFunc(way, func(n model.Network) bool { return !hasIPv6(n) })

	isDualStack := func(d *model.NodeDescription) bool {
		return d.VTEP.Is4() && slices.ContainsFunc(d.Routes, func(r netip.Prefix) bool { return r.Addr().Is6() })
	}
	hasIPv6Clients := func(d *model.NodeDescription) bool { return d.VTEP.Is6() || isDualStack(d) }
	var name string
	switch {
	case len(way) == 0 && f.findNode(isDualStack) != nil: // a node's bridge has IPv6 only if the host lacks IPv4
		name = model.DriverBridge
	case lacking >= 0 && f.findNode(hasIPv6Clients) != nil:
		name = way[lacking].Spec.Name
	default:
		return nil
	}
	return []string{"the published ports of " + s.Name + " refuse IPv6 clients, because network " + name +
		" was created without --ipv6"}
}

// clashes notes the subnets that overlap routes of the hosts.
func (f noteFinder) clashes(networks []model.Network) (notes []string) {
	if len(networks) == 0 {
		return nil
	}
	for _, c := range ipam.Clashes(networks, f.v.Nodes()) {
		notes = append(notes, c.Note())
	}
	return notes
}

// policy notes the parts of a policy that may be mistakes.
func (f noteFinder) policy(s model.ServiceSpec) (notes []string) {
	if !s.HasPolicy() {
		return nil
	}
	stack := strings.ToLower(s.Labels[dnsnames.LabelStack])
	hasRange, hasOthers := false, false
	for _, text := range s.AllowFrom {
		source, err := model.ParseSource(text)
		if err != nil || source == model.ServiceSource(s.Name) {
			continue
		}
		hasOthers = true
		hasRange = hasRange || source.Range.IsValid()
		mayChangeNext := f.inDeploy && strings.HasPrefix(source.Service, stack+"_")
		if source.Range.IsValid() || mayChangeNext {
			continue
		}
		if why := policy.WhyUnused(s, f.specOf(source)); why != "" {
			notes = append(notes, fmt.Sprintf("the policy of %s allows service %s, which %s", s.Name, source, why))
		}
	}
	if !hasOthers && !f.inDeploy { // a file names the service itself to allow nobody else
		notes = append(notes, s.Name+" accepts only its own tasks; --allow-all removes the policy")
	}
	if len(s.Ports) > 0 && !hasRange {
		notes = append(notes, "the published ports of "+s.Name+" accept no client, because the policy has no address range")
	}
	return notes
}

// specOf returns the spec of the service that a source names, or nil.
func (f noteFinder) specOf(source model.Source) *model.ServiceSpec {
	if s, ok := f.v.ServiceByName(source.Service); ok && !s.Removing {
		return &s.Spec
	}
	for s := range f.v.Shared().Services() { // a source ignores the case of names
		if !s.Removing && strings.EqualFold(s.Spec.Name, source.Service) {
			return &s.Spec
		}
	}
	return nil
}

// balancing notes that least connections hold for a service's published ports, but not for its virtual IPs.
func (f noteFinder) balancing(s model.ServiceSpec) []string {
	if s.Balance != model.BalanceLeastConnections || len(s.Networks) == 0 {
		return nil
	}
	n := f.findNode(func(d *model.NodeDescription) bool { return d.LeastForPorts && !d.LeastForVIPs })
	if n == nil {
		return nil
	}
	return []string{"least-connections applies to published ports only: node " + n.Name() +
		" balances virtual IPs by nftables, unless its daemon has --balancer ipvs"}
}
