package gossip

import (
	"maps"

	"github.com/swarmnet/swarmnet/model"
)

// EndpointState is the state that the owner of an endpoint has published.
type EndpointState uint8

const (
	EndpointUnknown   EndpointState = iota // no row
	EndpointUp                             // exists, but is not ready for connections yet
	EndpointReady                          // accepts connections
	EndpointDraining                       // accepts no new connections
	EndpointUnhealthy                      // accepts connections only if its service has no healthy endpoint
)

// Liveness is the state of a node in memberlist.
type Liveness uint8

const (
	LivenessUnknown Liveness = iota // no contact so far
	Alive
	Suspect
	Dead
	// CutOff means that no gossip reaches a node, although it is ready for the managers and its data path answers.
	// memberlist never reports this state: see View.WithCutOff.
	CutOff
)

// View is a consistent snapshot of the gossip tables and the membership. It is immutable.
type View struct {
	Endpoints map[model.EndpointID]EndpointRow
	Nodes     map[model.NodeID]Liveness
	// Unreached has the ways from this node that lose packets. The agent adds it: gossip takes other ways.
	Unreached map[Way]bool
	// Answering has nodes without a session whose data path answers. The agent adds it.
	Answering map[model.NodeID]bool
	// claims has additional rows for endpoints in Endpoints, from other owners. One of the owners is wrong, or has
	// not noticed yet that it lost the endpoint. Row selects the right one.
	claims map[model.EndpointID][]EndpointRow
	step   *step // nil if the view before is unknown
}

// Way is the data path to a node: that of plain networks, or the tunnel of encrypted ones.
type Way struct {
	Node      model.NodeID
	Encrypted bool
}

// Reaches reports whether packets to an endpoint are answered, as far as is known.
func (v View) Reaches(set model.AssignmentSet, ep model.PeerEndpoint) bool {
	if len(v.Unreached) == 0 {
		return true
	}
	if v.Unreached[Way{ep.Node, set.Networks[ep.Network].Encrypted}] {
		return false
	}
	if !ep.DefaultRoute || !v.Unreached[Way{ep.Node, true}] {
		return true
	}
	ingress, _ := set.IngressNetwork()
	return !set.EncryptsMeshPorts(ep.Service, ingress)
}

// Gone reports whether an endpoint is out of use because its node is down. A task outlasts its daemon, so one that the
// managers still want to run stays while its node's data path answers.
func (v View) Gone(set model.AssignmentSet, ep model.PeerEndpoint) bool {
	down := ep.Node != set.Self && set.Nodes[ep.Node].Status.State == model.NodeDown
	stays := v.Answering[ep.Node] && ep.Desired == model.DesireRunning
	return down && !stays
}

// WithCutOff returns the view in which those of the given nodes that are Dead are CutOff.
func (v View) WithCutOff(nodes []model.NodeID) View {
	if len(nodes) == 0 {
		return v
	}
	v.Nodes = maps.Clone(v.Nodes)
	for _, id := range nodes {
		if v.Nodes[id] == Dead {
			v.Nodes[id] = CutOff
		}
	}
	return v
}

// Row returns the row that owner has published for an endpoint.
func (v View) Row(id model.EndpointID, owner model.NodeID) (EndpointRow, bool) {
	row, ok := v.Endpoints[id]
	if !ok || row.Owner == owner {
		return row, ok
	}
	for _, row := range v.claims[id] {
		if row.Owner == owner {
			return row, true
		}
	}
	return EndpointRow{}, false
}

// EndpointRow is the row that the owner of an endpoint has published.
type EndpointRow struct {
	Network model.NetworkID
	Owner   model.NodeID
	State   EndpointState
}
