package swarmnet

// These are the parts of a PartFailure that report nodes which the data path does not reach.
const (
	// PartDataPath reports that the way of the routing mesh does not reach most other nodes.
	PartDataPath = "data path"
	// PartTunnelPath reports the same of the tunnel, if only some networks use it.
	PartTunnelPath = "encrypted data path"
	// PartSomePaths reports that only a few nodes are not reached. The fault is more likely theirs.
	PartSomePaths = "paths to some nodes"
)

// OfPaths reports whether the failure is one of the ways between nodes, and not of an object in the node's kernel.
func (f PartFailure) OfPaths() bool {
	return f.Part == PartDataPath || f.Part == PartTunnelPath || f.Part == PartSomePaths
}
