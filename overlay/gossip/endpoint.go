package gossip

import (
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	swarmnetv1 "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// EndpointKey returns the key of an endpoint's row.
func EndpointKey(n model.NetworkID, ep model.EndpointID) RowKey {
	return RowKey{Network: n, Kind: EndpointKind, Name: string(ep)}
}

// EncodeEndpoint returns the value of an endpoint's row.
func EncodeEndpoint(s EndpointState) []byte {
	out, err := proto.Marshal(&swarmnetv1.GossipEndpoint{State: swarmnetv1.GossipEndpointState(s)})
	if err != nil { // an enumeration always encodes
		return nil
	}
	return out
}

// decodeEndpoint parses the value of an endpoint's row. A state that is unknown here, from a newer version of
// swarmnet, becomes EndpointUnknown. Then the managers' state is used.
func decodeEndpoint(value []byte) EndpointState {
	var m swarmnetv1.GossipEndpoint
	if err := proto.Unmarshal(value, &m); err != nil || m.GetState() > swarmnetv1.GossipEndpointState(EndpointUnhealthy) || m.GetState() < 0 {
		return EndpointUnknown
	}
	return EndpointState(m.GetState())
}
