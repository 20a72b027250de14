package model

import "slices"

// This table has the feature level of each feature that code asks for by name. Fields and commands have theirs in the
// proto files. The levels up to 11 are released, so they never change. Only manager/state may ask for them, to
// replay old log entries.
const (
	// SpecLevel is the level from which SpecUpdated is recorded.
	SpecLevel = 2

	// AccessLevel is the level from which admin certificates have records, and log entries have an origin.
	AccessLevel = 3
	// AutolockLevel is the level that autolock needs.
	AutolockLevel = 3
	// ConfinementLevel is the level from which tasks have limits, privileges and mounts, and nodes report resources.
	ConfinementLevel = 3
	// EncryptionLevel is the level of encrypted networks.
	EncryptionLevel = 3
	// NamesLevel is the level from which placeholders are replaced, services may use the network host, and names
	// must differ in more than case.
	NamesLevel = 3
	// PolicyLevel is the level that a cluster, and the node of each task, need for ServiceSpec.AllowFrom.
	PolicyLevel = 3
	// RootRotationLevel is the level from which nodes can change their root.
	RootRotationLevel = 3

	// BalancingLevel is the level that a cluster and all its nodes need for ServiceSpec.HasBalancing.
	BalancingLevel = 4
	// BudgetLevel is the level from which the memory budget is enforced.
	BudgetLevel = 4
	// FloatingLevel is the level of floating addresses, and of ports of the mesh on one of them.
	FloatingLevel = 4
	// MulticastLevel is the level of networks that carry multicast between nodes.
	MulticastLevel = 4
	// SlotLevel is the level from which slots stay with their data, and tasks outlast the absence of their node.
	SlotLevel = 4
	// SubnetsLevel is the level from which a network may have several subnets of a family, and change them.
	SubnetsLevel = 4

	// CauseLevel is the level from which a Cause is stored beside its message.
	CauseLevel = 5
	// CountingLevel is the level of Task.Attempts and Service.Finished.
	CountingLevel = 5
	// EgressLevel is the level that a cluster, and the node of each task, need for ServiceSpec.AllowTo.
	EgressLevel = 5
	// IPConstraintLevel is the level of constraints on node.ip.
	IPConstraintLevel = 5
	// ReplacedLevel stores Service.Replaced.
	ReplacedLevel = 5
	// VolumeLevel is the level from which the managers know the nodes' volumes, and notice clones.
	VolumeLevel = 5

	// CompatibleLevel is the level from which a 64-bit node also runs 32-bit images.
	CompatibleLevel = 6
	// DecisionLevel is the level from which only a recorded decision changes the current copy of a volume.
	DecisionLevel = 6
	// LANLevel is the level of chosen addresses, and of macvlan networks of the cluster.
	LANLevel = 6
	// LineLevel is the level of NodeDescription.RoundTrip and LocalAddr, and of Cluster.AvoidsNodeNetworks.
	LineLevel = 6
	// RoutedLevel is the level of routed floating addresses.
	RoutedLevel = 6

	// ReplacementLevel is the level from which a slot keeps its version until a rollout reaches it, and a task may get
	// its node before its addresses.
	ReplacementLevel = 7
	// IPv6SwitchLevel is the level from which a task may have the sysctl disable_ipv6.
	IPv6SwitchLevel = 7
	// ImportLevel is the level from which the managers know which copies of a volume were imported.
	ImportLevel = 7

	// PrivatePortLevel is the level of PortSpec.PrefixLen. A node needs it to open such a port, but not to run its tasks.
	PrivatePortLevel = 9

	// LingeringPortLevel is the level from which a stopped task frees its host ports while it sends its last bytes.
	LingeringPortLevel = 10

	// OneFamilyLevel is the level that a cluster and all its nodes need for a service's port with PortSpec.OneFamily.
	OneFamilyLevel = 11
	// LocalBindsLevel is the level from which nodes report TaskStatus.LocalBinds.
	LocalBindsLevel = 11
	// LiveLevel is the level that a cluster and all its nodes need to change a network's settings, or to hand a port over.
	LiveLevel = 11
	// BareRegistryLevel is the level from which a service may have an image with ImageRef.HasBareRegistry.
	BareRegistryLevel = 11

	// DataLevel is the level from which nodes report which anonymous volumes and bind mounts hold data, and the managers
	// place tasks by that.
	DataLevel = 12
	// PlanLevel is the level from which a log entry of the leader's plan applies whole, or not at all.
	PlanLevel = 12
	// StackScopeLevel is the level from which nodes keep the holder of a certificate within its stacks.
	StackScopeLevel = 12
)

// AgentLevel returns the feature level that a node needs to run the task, or 0 if every node can. An agent of a lower
// level would ignore some of its settings.
func (t Task) AgentLevel() uint32 {
	if t.Spec.SwitchesIPv6() {
		return max(IPv6SwitchLevel, t.fieldLevel())
	}
	if slices.ContainsFunc(t.Spec.Mounts, Mount.Unnamed) { // an older agent would mount all its volumes
		return max(ContainerLevel, t.fieldLevel())
	}
	if OnHost(t.Networks) {
		return max(NamesLevel, t.fieldLevel())
	}
	return t.fieldLevel()
}

// AgentLevel returns the feature level that a node needs for a member of the network, or 0 if every node can have one.
func (n Network) AgentLevel() uint32 {
	switch {
	case n.Spec.LAN:
		return LANLevel
	case n.Spec.Multicast:
		return MulticastLevel
	case len(n.Subnets) > len(n.Families()):
		return SubnetsLevel
	}
	return 0
}

// AgentLevel returns the feature level that a node needs to hold the address.
func (s FloatingSpec) AgentLevel() uint32 {
	if s.Routed {
		return RoutedLevel
	}
	return FloatingLevel
}

func isSet[T comparable](v T) bool {
	var zero T
	return v != zero
}
