package kernel

import (
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
)

// withRetiredPorts adds the backends of retired ports to the fabric's ports, as draining ones. IPVS needs them, because
// it forgets the connections of a destination that it loses. A port that no service has now gets no new connections,
// and the host does not forward its number.
func withRetiredPorts(fabricPorts, retired []ingress.Port) []ingress.Port {
	if len(retired) == 0 {
		return fabricPorts
	}
	// Two ports may share a number if each has one IP family.
	type familyPort struct {
		protoPort
		v6 bool
	}
	out, indexOf := slices.Clone(fabricPorts), map[familyPort]int{}
	for i, p := range out {
		for _, v6 := range families {
			if p.Family.Has(v6) {
				indexOf[familyPort{protoPort{p.Protocol, p.Published}, v6}] = i
			}
		}
	}
	for _, p := range retired {
		number := protoPort{p.Protocol, p.Published}
		if p.HostIP.IsValid() {
			number.port = preferredAlias(p.Key())
		}
		for _, v6 := range families {
			backends := backendsOfFamily(p.Draining, v6)
			if len(backends) == 0 {
				continue
			}
			i, exists := indexOf[familyPort{number, v6}]
			if !exists {
				closed := ingress.Port{Protocol: number.proto, Published: number.port, Family: ingress.OnlyIPv4}
				if v6 {
					closed.Family = ingress.OnlyIPv6
				}
				i = len(out)
				out, indexOf[familyPort{number, v6}] = append(out, closed), i
			}
			out[i] = withDraining(out[i], backends)
		}
	}
	return out
}

// withDraining returns a port with those of some backends as draining that it does not have yet.
func withDraining(p ingress.Port, backends []ingress.Backend) ingress.Port {
	has := map[ingress.Backend]bool{}
	for _, b := range slices.Concat(p.Backends, p.Draining, p.Lost) {
		has[b] = true
	}
	p.Draining = slices.Clip(p.Draining)
	for _, b := range backends {
		if !has[b] {
			p.Draining = append(p.Draining, b)
		}
	}
	return p
}
