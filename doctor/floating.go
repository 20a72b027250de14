package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Floating is the result of probing a floating address from a node that does not hold it.
type Floating struct {
	Name string
	// Holder and Prober are names of nodes. Holder is empty if gossip knows none.
	Holder, Prober string
	// Nodes has the names of the holders and former holders, by their MAC.
	Nodes  map[model.MAC]string
	Probes []FloatingProbe
	// Unprobed is the reason if there are no probes.
	Unprobed string
	// Routed is set if a provider routes the address. Its probes have no MACs.
	Routed bool
}

// FloatingProbe is the result for one IP address.
type FloatingProbe struct {
	IP   netip.Addr
	MACs []model.MAC // of the hosts that answer by ARP or NDP
	// Reached is set if a TCP segment to the address is answered, and HolderReached if one to the holder's own is.
	Reached, HolderReached bool
}

const allowFloating = "allow the address on the switch ports of all nodes that may hold it; " +
	"clouds and hypervisors call this port security, source check or allowed address pairs"

func floatingAddresses(f Facts) (out []Finding) {
	for _, a := range f.Floating {
		var found []Finding
		for _, p := range a.Probes {
			found = append(found, a.problems(p)...)
		}
		switch {
		case found != nil:
		case a.Probes == nil:
			found = one("floating", Note, fmt.Sprintf("%s was not probed: %s", a.Name, a.Unprobed), "")
		case a.Routed:
			found = one("floating", OK, fmt.Sprintf("%s is routed, and answers probes from %s", a.Name, a.Prober), "")
		default:
			holder := a.Nodes[a.Probes[0].MACs[0]]
			found = one("floating", OK, fmt.Sprintf("%s answers probes from %s for %s", holder, a.Prober, a.Name), "")
		}
		out = append(out, found...)
	}
	return out
}

func (a Floating) problems(p FloatingProbe) []Finding {
	wrong := func(cure, format string, args ...any) []Finding {
		return one("floating", Wrong, fmt.Sprintf("%s (%s): ", a.Name, p.IP)+fmt.Sprintf(format, args...), cure)
	}
	foreign := slices.IndexFunc(p.MACs, func(mac model.MAC) bool { return a.Nodes[mac] == "" })
	switch {
	case a.Routed && p.Reached:
	case a.Routed && p.HolderReached:
		return wrong("check the provider's route and firewall for it, and run the floating-hook on "+a.Holder,
			"%s reaches %s at its node address, but not at this floating IP", a.Prober, a.Holder)
	case a.Routed && a.Holder != "":
		return one("floating", Note, fmt.Sprintf("%s (%s): %s gets no answer from %s, which a firewall may cause",
			a.Name, p.IP, a.Prober, a.Holder), "")
	case foreign >= 0:
		return wrong("remove the address from that host, or choose another floating IP",
			"IP conflict: another host, with MAC %s, answers for it", p.MACs[foreign])
	case len(p.MACs) > 1:
		return wrong("check that the daemon is running on both nodes: `systemctl status swarmnet`",
			"IP conflict: both %s and %s answer for it", a.Nodes[p.MACs[0]], a.Nodes[p.MACs[1]])
	case len(p.MACs) == 0 && a.Holder == "":
		return wrong("see `swarmnet address ls` on a manager", "no node holds it")
	case len(p.MACs) == 0:
		return wrong("look for ARP filters on both nodes (`nft list ruleset`), and check "+
			"their switch ports; if those work, "+allowFloating,
			"%s holds it, but %s gets no ARP or NDP reply for it", a.Holder, a.Prober)
	case !p.Reached && p.HolderReached:
		return wrong(allowFloating,
			"%s reaches %s at its node address, but the network drops packets for this floating IP",
			a.Prober, a.Nodes[p.MACs[0]])
	}
	return nil
}
