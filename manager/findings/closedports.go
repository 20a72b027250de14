package findings

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/model"
)

// closedPublishedPorts notes the ports of a service that the nodes' firewalls close. The round must have asked about
// that service. Nodes with the same cause share a finding.
func (in Input) closedPublishedPorts(s model.Service) (out []Finding) {
	var causes []doctor.Finding
	nodes := map[doctor.Finding][]model.NodeID{}
	for _, id := range slices.Sorted(maps.Keys(in.Round.Checkups)) {
		for _, m := range in.Round.Checkups[id].GetFindings() {
			f := fromProto(m)
			if nodes[f] == nil {
				causes = append(causes, f)
			}
			nodes[f] = append(nodes[f], id)
		}
	}
	for _, f := range causes {
		out = append(out, ServiceObject(s).note(f.Check, "on "+in.names(nodes[f]...)+", "+f.Found, f.Cure))
	}
	return out
}
