package allocator

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/internal/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
)

// services allocates the addresses and ports that the current spec of each service requests. A service keeps those that
// it already has and still needs.
func (p *planner) services(pass *agenda.Pass) time.Time {
	for id := range pass.Services() {
		pass.Look(id, func(w *agenda.Wait) {
			if v := p.view.Service(id); v != nil && v.Allocated != v.SpecVersion && !v.Removing {
				p.wait = w
				p.service(*v)
			}
		})
	}
	return pass.End()
}

func (p *planner) service(v swarmnet.Service) {
	vips, ok := p.vips(v)
	if !ok {
		return // the messages of its tasks give the reason
	}
	ports, ok := p.ports(v)
	if !ok {
		p.wait.On(agenda.Services)
		return
	}
	p.d.Do(state.AllocateService{ID: v.ID, Version: v.SpecVersion, VIPs: vips, Ports: ports})
}

func (p *planner) vips(v swarmnet.Service) ([]swarmnet.VIP, bool) {
	if v.Spec.EndpointMode != swarmnet.EndpointVIP || swarmnet.OnHost(v.Spec.Networks) {
		return nil, true
	}
	var out []swarmnet.VIP
	for _, a := range v.Spec.Networks {
		n, ok := p.d.View().Network(a.Network)
		if !ok || !n.Allocated() {
			return nil, false
		}
		if n.Spec.LAN {
			continue
		}
		if has := v.VIPOn(n.ID); len(has) == len(n.Families()) {
			for _, addr := range has {
				out = append(out, swarmnet.VIP{Network: n.ID, Addr: addr})
			}
			continue
		}
		addrs, why := p.addrs(n, nil)
		if why != nil {
			return nil, false
		}
		for _, addr := range addrs {
			out = append(out, swarmnet.VIP{Network: n.ID, Addr: addr.Addr()})
		}
	}
	return out, true
}

// ports chooses numbers for ports without one. It prefers the number that the service already has, and otherwise takes
// the lowest free one.
func (p *planner) ports(v swarmnet.Service) ([]swarmnet.PortSpec, bool) {
	out := v.Spec.UniquePorts()
	// First assign the existing numbers, so that no other port gets one of them.
	for i, q := range out {
		if q.Published == 0 {
			out[i].Published = kept(v.Ports, q, out)
		}
	}
	tried := map[swarmnet.Protocol]int{} // no number needs a second try
	for i, q := range out {
		for ; out[i].Published == 0; tried[q.Protocol]++ {
			port := swarmnet.FirstDynamicPort + tried[q.Protocol]
			if port > swarmnet.LastDynamicPort {
				return nil, false
			}
			holder, held := p.d.View().PortHolder(q.Protocol, uint16(port))
			q.Published = uint16(port)
			if !(held && holder.ID != v.ID) && !numbered(out, q) {
				out[i] = q
			}
		}
	}
	return out, true
}

// numbered reports whether one of ports has the same protocol and number as p.
func numbered(ports []swarmnet.PortSpec, p swarmnet.PortSpec) bool {
	return slices.ContainsFunc(ports, func(o swarmnet.PortSpec) bool { return o.Protocol == p.Protocol && o.Published == p.Published })
}

// kept returns the dynamic port that the service already has for a requested port, unless another requested port uses
// it.
func kept(has []swarmnet.PortSpec, wish swarmnet.PortSpec, others []swarmnet.PortSpec) uint16 {
	for _, h := range has {
		wish.Published = h.Published
		if h == wish && h.Published >= swarmnet.FirstDynamicPort && h.Published <= swarmnet.LastDynamicPort && !numbered(others, h) {
			return h.Published
		}
	}
	return 0
}
