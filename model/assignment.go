package model

import (
	"net/netip"
	"slices"
	"time"
)

// AssignmentSet has all data of the cluster that one node needs, at one revision: its tasks, their networks, and the
// data for the routing mesh. It is complete, so the node removes everything that is not in it.
type AssignmentSet struct {
	Revision uint64
	// TablesRevision is that of the gossip tables from which the node has newer nodes, networks, services and endpoints
	// than Revision has. It is 0 in a set from a manager.
	TablesRevision uint64 `json:",omitzero"`
	Cluster        ClusterView
	Self           NodeID
	// Nodes are all nodes of the cluster, because any of them may relay gossip.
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
	// AddressRest is that of the ClusterSpec.
	AddressRest time.Duration
	// Attachable are all attachable networks, with only the fields that container engines need.
	Attachable []Network
	// Encryption has its defaults filled in. It is zero while no network is encrypted or Switching.
	Encryption Encryption
	// EncryptedSubnets are the subnets of all encrypted networks, including those that the node is not on.
	EncryptedSubnets []netip.Prefix
	// SwitchRevision is set while a network waits to send its packets the other way, encrypted or plain. It is the
	// revision of the latest change of such a network. Each node answers it with a SwitchReport.
	SwitchRevision uint64 `json:",omitzero"`
	// Floating are all floating addresses, ordered by id, without their labels and reports.
	Floating []FloatingAddress
	// BareImages is that of the ClusterSpec.
	BareImages bool `json:",omitzero"`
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
	// LacksSidecar is set while a sidecar of the task does not serve. Other endpoints of its service then come first.
	LacksSidecar bool `json:",omitzero"`
	// GivenUp is set by a node that follows the gossip tables, if the managers have given the task up only because its
	// node has no session. Unless it is Preferred, it is used only if its service has no other endpoint.
	GivenUp bool `json:",omitzero"`
	// Preferred is set by such a node on the endpoints of a service that it had with its session, if newer ones may fail
	// its requests. While one of them serves, names and virtual IPs use only these. With PreferredByPorts, published ports
	// do the same.
	Preferred        bool `json:",omitzero"`
	PreferredByPorts bool `json:",omitzero"`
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

// HasOnlyInternalNetworks reports whether a service's task is on networks, and all of them are internal. Such a task has
// no way out, even if it gets another interface for its published ports.
func (a AssignmentSet) HasOnlyInternalNetworks(t Task) bool {
	hasGateway := func(on NetworkAttachment) bool { return a.Networks[on.Network].HasGateway() }
	return !t.Standalone() && len(t.Networks) > 0 && !slices.ContainsFunc(t.Networks, hasGateway)
}

// EncryptsNetworkOf reports whether a network that is plain in an earlier set is encrypted now. The node need not be on
// it any more.
func (a AssignmentSet) EncryptsNetworkOf(earlier AssignmentSet) bool {
	if slices.Equal(a.Cluster.EncryptedSubnets, earlier.Cluster.EncryptedSubnets) {
		return false
	}
	for _, n := range earlier.Networks {
		if !n.Encrypted && len(n.Subnets) > 0 && slices.Contains(a.Cluster.EncryptedSubnets, n.Subnets[0].Prefix) {
			return true
		}
	}
	return false
}

// NeedsTwin reports whether the routing mesh reaches a network over the encrypted twin of the ingress network. One that
// only Encryption.All encrypts does not need it once the ingress network is encrypted, too.
func (n Network) NeedsTwin(ingress Network) bool {
	return n.Encrypted && (n.Spec.Encrypted || !ingress.Encrypted)
}

// EncryptsMeshPorts reports whether the routing mesh must take the twin to a service's tasks. It must if any network of
// the service needs it, whichever the ports lead to. A node that cannot encrypt is not sent such networks, so a missing
// one counts, too. ingress is the set's ingress network.
func (a AssignmentSet) EncryptsMeshPorts(id ServiceID, ingress Network) bool {
	if a.Cluster.Encryption.Port == 0 { // the cluster encrypts nothing
		return false
	}
	s := a.Services[id]
	isEncrypted := func(on NetworkAttachment) bool {
		n, known := a.Networks[on.Network]
		return !known || n.NeedsTwin(ingress)
	}
	return slices.ContainsFunc(s.Spec.Networks, isEncrypted) && s.OnMesh()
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
		e.Hostname == f.Hostname && e.LacksSidecar == f.LacksSidecar && e.GivenUp == f.GivenUp &&
		e.Preferred == f.Preferred && e.PreferredByPorts == f.PreferredByPorts && e.Endpoint.Equal(f.Endpoint)
}

// Difference is an object of ours in a node's kernel that differs from the desired state.
type Difference struct {
	// Part is the part of the node's network with the object: PartNetworks, PartPorts, PartFirewall, or "sandbox NAME".
	Part string
	// Surplus is set if the object exists and should not. Otherwise, it is missing or has the wrong settings.
	Surplus bool
	// Object is the object in the syntax of ip(8), bridge(8) or nft(8).
	Object string
}

// These are the parts of a node's network apart from its sandboxes.
const (
	PartNetworks = "networks"
	PartPorts    = "published ports"
	PartFirewall = "other firewalls"
)

// PartDesired is the desired state itself, with the DNS names. It differs only if a cache of the node is wrong.
const PartDesired = "desired state"

// PartFloating is the part with the floating addresses and their rules.
const PartFloating = "floating addresses"

// PartManager is the part of a PartFailure that reports a manager that does not work.
const PartManager = "manager"

// PartGossip, in a PartFailure, means that the node's gossip does not reach most other nodes.
const PartGossip = "gossip"

// PartSandbox returns the part for one sandbox.
func PartSandbox(name string) string { return "sandbox " + name }

// String returns the difference as a line of diff(1). "+" marks an object to add or correct, and "-" one to remove.
func (d Difference) String() string {
	if d.Surplus {
		return "- " + d.Object
	}
	return "+ " + d.Object
}

// NodeDiff is the result of comparing a node's kernel with the desired state.
type NodeDiff struct {
	Differences []Difference // ordered by part, and then in the order of their correction
	Unknown     []string     // parts that could not be compared, with the reasons
	// Repaired is the number of differences that the daemon has corrected since it started. It counts only differences
	// that appeared after the desired state had been applied.
	Repaired uint64
	// Failures are the parts that the daemon fails to correct.
	Failures []PartFailure
}

// Agrees reports whether everything was compared and there are no differences.
func (d NodeDiff) Agrees() bool { return len(d.Differences)+len(d.Unknown)+len(d.Failures) == 0 }
