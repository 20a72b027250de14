package swarmnet

import (
	"net/netip"
	"slices"
	"time"
)

// AssignmentSet has all data of the cluster that one node needs, at one revision: its tasks, their networks, and the
// data for the routing mesh. It is complete, so the node removes everything that is not in it.
type AssignmentSet struct {
	Revision uint64
	Cluster  ClusterView
	Self     NodeID
	// Nodes are this node and all nodes with endpoints on one of Networks. If there is an ingress network, they are all
	// nodes.
	Nodes map[NodeID]Node
	// Networks are those on which this node has endpoints, the ingress network, and the networks of tasks behind
	// published ports.
	Networks map[NetworkID]Network
	// Services are those on one of Networks, and those of Tasks that have a policy.
	Services map[ServiceID]Service
	// Endpoints are all endpoints of Networks, on any node.
	Endpoints map[EndpointID]PeerEndpoint
	// Tasks are this node's tasks, including those to be stopped.
	Tasks map[TaskID]Task
	// Secrets have the versions for those of Tasks that are about to start, with their logins. In a set from the node's
	// disk, they have no versions.
	Secrets map[SecretID]Secret
}

// ClusterView is the part of Cluster that every agent may read.
type ClusterView struct {
	ID           ClusterID
	Epoch        uint64
	DataPathPort uint16
	GossipKeys   []GossipKey
	RootCert     []byte // PEM
	RootStage    uint32 // CA.Stage
	// Managers are the API addresses (HOST:PORT) of the current managers.
	Managers []string
	// FeatureLevel is the cluster's feature level. See Cluster.
	FeatureLevel uint32
	// AddressRest is that of the ClusterSpec, or 0 if the manager is too old to tell.
	AddressRest time.Duration
	// Attachable are all attachable networks, with only the fields that container engines need.
	Attachable []Network
	// Encryption has its defaults filled in. It is zero while the cluster has no encrypted network.
	Encryption Encryption
	// EncryptedSubnets are the subnets of all encrypted networks, including those that the node is not on.
	EncryptedSubnets []netip.Prefix
	// Floating are all floating addresses, ordered by id, without their labels and reports.
	Floating []FloatingAddress
}

// FloatingAt returns the floating address that has an IP address.
func (c ClusterView) FloatingAt(ip netip.Addr) (FloatingAddress, bool) {
	for _, a := range c.Floating {
		if slices.Contains(a.Spec.IPs, ip) {
			return a, true
		}
	}
	return FloatingAddress{}, false
}

// PeerEndpoint is an endpoint with the data of its task that other nodes need.
type PeerEndpoint struct {
	Endpoint
	TaskName string
	Slot     uint32
	Desired  DesiredState
	State    TaskState // last one reported to the managers
	Hostname string    // of the task; empty: the default
}

// EmptyAssignmentSet returns a set without objects.
func EmptyAssignmentSet() AssignmentSet {
	return AssignmentSet{
		Nodes:     map[NodeID]Node{},
		Networks:  map[NetworkID]Network{},
		Services:  map[ServiceID]Service{},
		Endpoints: map[EndpointID]PeerEndpoint{},
		Tasks:     map[TaskID]Task{},
		Secrets:   map[SecretID]Secret{},
	}
}

// IngressNetwork returns the network of the routing mesh, if the set has one.
func (a AssignmentSet) IngressNetwork() (Network, bool) {
	for _, n := range a.Networks {
		if n.Spec.Ingress && n.Allocated() {
			return n, true
		}
	}
	return Network{}, false
}

// Equal reports whether two endpoints are equal in every field.
func (e PeerEndpoint) Equal(f PeerEndpoint) bool {
	return e.TaskName == f.TaskName && e.Slot == f.Slot && e.Desired == f.Desired && e.State == f.State &&
		e.Hostname == f.Hostname && e.Endpoint.Equal(f.Endpoint)
}
