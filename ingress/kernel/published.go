package kernel

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// Published returns the ports that the host forwards to the fabric, as its firewalls see them. It may be called at any
// time.
func (k *MeshApplier) Published() (out []firewall.Published) {
	w := k.appliedHost.Load()
	if w == nil {
		return nil
	}
	for _, p := range w.ports {
		number, hasAlias := w.aliasByPort[p.Key()]
		if !hasAlias {
			number = p.Published
		}
		for _, to := range k.cfg.FabricAddrs {
			backends := backendsOfFamily(p.Backends, to.Is6())
			if otherFamily := p.HostIP.IsValid() && p.HostIP.Is6() != to.Is6(); otherFamily || len(backends) == 0 {
				continue
			}
			out = append(out, firewall.Published{Protocol: p.Protocol.String(), Number: p.Published,
				Target: backends[0].Port, HostIP: p.HostIP, Private: p.IsPrivate(), To: netip.AddrPortFrom(to, number)})
		}
	}
	return out
}
