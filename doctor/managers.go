package doctor

import (
	"net"
	"slices"
	"strconv"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

func managers(f Facts) []Finding {
	out := paths("manager", f.Managers,
		"check that the manager is running and unlocked, and that no firewall blocks that TCP port")
	for i, p := range f.Managers {
		out[i] = Explained(out[i], f.blocksTo(p))
	}
	return out
}

// blocksTo returns the rules of this host that may have dropped a failed connection to a manager.
func (f Facts) blocksTo(manager Path) []firewall.Block {
	_, text, _ := net.SplitHostPort(manager.Addr)
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || manager.Err == "" {
		return nil
	}
	api := firewall.Port{Number: uint16(port), Protocol: "tcp", For: ForAPI}
	return append(slices.Clone(manager.Detours), f.BlocksOut([]firewall.Port{api})...)
}

// WhyNoSession returns a fault of this host that keeps it from the managers: a rule, its clock or its certificate.
func WhyNoSession(f Facts) (_ Finding, found bool) {
	for _, p := range f.Managers {
		if blocks := f.blocksTo(p); blocks != nil {
			why := Finding{"manager", Wrong, "its connections to " + p.Addr + " fail", FindPacketDrop}
			return Explained(why, blocks[:1]), true
		}
	}
	for _, x := range slices.Concat(clock(f), certificate(f)) {
		if x.Verdict == Wrong {
			return x, true
		}
	}
	return Finding{}, false
}
