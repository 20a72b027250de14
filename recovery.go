package swarmnet

import "time"

// Recovery describes the last restore or --force-new-cluster of a cluster. Its state may lack addresses that are in
// use, so each node reports those that it knows.
type Recovery struct {
	// Revision is the one in which the recovery was made. Objects that were created before come from the copy.
	Revision uint64
	// Due is the time from which addresses are given out even if reports are missing.
	Due time.Time
	// Nodes have not reported yet, and Networks were in no report yet.
	Nodes    []NodeID
	Networks []NetworkID
	// Former are the managers before the recovery. They are told of it, even after their nodes were removed.
	Former []FormerManager
}

// FormerManager is a node that was a manager before a Recovery.
type FormerManager struct {
	Node NodeID
	Addr string // HOST:PORT
}

// AddressUse is a node's report after a Recovery. It comes from the node's last assignments.
type AddressUse struct {
	// Sandboxes are the node's standalone tasks.
	Sandboxes []Task
	// Endpoints are those of the node's tasks and sandboxes.
	Endpoints []Endpoint
	// Networks has each network that the node knows, with the addresses that other nodes use on it.
	Networks []NetworkAttachment
	// Grace is the longest time that a task of the node may need to stop.
	Grace time.Duration
}
