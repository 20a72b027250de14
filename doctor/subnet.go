package doctor

import (
	"fmt"
)

// subnets reports networks whose subnets overlap routes of hosts. If the route is much wider than the subnet, as for a
// whole VPN, the overlap may be harmless.
func subnets(f Facts) []Finding {
	var out []Finding
	for _, c := range f.Clashes {
		v := Wrong
		if c.Part() {
			v = Note
		}
		out = append(out, Finding{"subnets", v, c.String(), c.Cure()})
	}
	if out == nil && f.Networks > 0 {
		return one("subnets", OK, fmt.Sprintf("none of the %d networks overlaps a host's route", f.Networks), "")
	}
	return out
}
