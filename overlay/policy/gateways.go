package policy

import (
	"github.com/swarmnet/swarmnet/model"
)

// AdmitsGateways reports whether a destination counts for the gateways that it contains. They lead to the host, which a
// range such as 10.0.0.0/8 must not open by accident.
func AdmitsGateways(d model.Destination) bool { return d.Range.IsSingleIP() || d.Range.Bits() == 0 }
